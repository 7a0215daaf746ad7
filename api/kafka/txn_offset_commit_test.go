package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

// TestTxnCommitTopicTwice names a topic twice. As in Kafka, the response merges the two only if a partition was
// refused.
func TestTxnCommitTopicTwice(t *testing.T) {
	s := newNodeServer(t, func(_ *Options, o *coordinator.Options) { o.Group.LegacyTxnCommit = group.AllowLegacy })
	id := s.topic("t")
	c := s.client()
	p := begin(c, "x")
	for _, tc := range []struct {
		parts [][]int32
		want  string
	}{
		{[][]int32{{0, 7}, {1, 8}}, "7:3 8:3 0:0 1:0; "},
		{[][]int32{{0}, {1}}, "0:0; 1:0; "},
	} {
		for v := int16(5); v <= 6; v++ {
			req := kmsg.NewPtrTxnOffsetCommitRequest()
			req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group, req.Generation = "x", p.ProducerID, p.ProducerEpoch, "g", -1
			for _, parts := range tc.parts {
				topic := kmsg.TxnOffsetCommitRequestTopic{Topic: "t", TopicID: id}
				for _, n := range parts {
					topic.Partitions = append(topic.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: n, Offset: 5})
				}
				req.Topics = append(req.Topics, topic)
			}
			shown := ""
			for _, topic := range do[*kmsg.TxnOffsetCommitResponse](c, v, req).Topics {
				for i, n := range topic.Partitions {
					if i > 0 {
						shown += " "
					}
					shown += fmt.Sprintf("%d:%d", n.Partition, n.ErrorCode)
				}
				shown += "; "
			}
			if shown != tc.want {
				t.Errorf("v%d: %s, not %s", v, shown, tc.want)
			}
		}
	}
}

// TestLateTxnOffsetCommit sends a TxnOffsetCommit of the previous transaction. It gets no response and changes nothing.
func TestLateTxnOffsetCommit(t *testing.T) {
	s := newNodeServer(t, func(_ *Options, no *coordinator.Options) { no.Group.LegacyTxnCommit = group.AllowLegacy })
	s.topic("t")
	old, c := greeted(s.client()), greeted(s.client())
	p := begin(old, "x")
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.Group, add.ProducerID, add.ProducerEpoch = "x", "g", p.ProducerID, p.ProducerEpoch
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.TransactionalID, commit.Group, commit.ProducerID, commit.ProducerEpoch = "x", "g", p.ProducerID, p.ProducerEpoch
	commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: -1}}}}
	if code := do[*kmsg.AddOffsetsToTxnResponse](old, 3, add).ErrorCode; code != 0 {
		t.Fatal(code)
	}
	if code := do[*kmsg.AddOffsetsToTxnResponse](c, 3, add).ErrorCode; code != 0 { // the client has connected again
		t.Fatal(code)
	}
	old.send(3, commit)
	old.closed()
	if at := do[*kmsg.TxnOffsetCommitResponse](c, 3, commit).Topics[0].Partitions[0]; at.ErrorCode != 0 {
		t.Errorf("%+v", at)
	}
}

// TestTxnCommitNeedsTheBrokerToAddTheGroup sends version 5 for an id of a broker that ends with version 4.
func TestTxnCommitNeedsTheBrokerToAddTheGroup(t *testing.T) {
	s := newPassServer(t, passOptions{versions: versionRanges{kmsg.TxnOffsetCommit: {0, 4}}})
	req := &kmsg.TxnOffsetCommitRequest{TransactionalID: "broker-x", Group: "broker-g", Generation: -1}
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}}
	if code := do[*kmsg.TxnOffsetCommitResponse](s.client(), 5, req).Topics[0].Partitions[0].ErrorCode; code != kerr.UnsupportedVersion.Code {
		t.Errorf("code %d", code)
	}
}

// TestTxnCommitOfOutsider sends offsets of clients that are no members, in each version and with each policy. librdkafka
// sends a member id with generation -1 if it uses assign() and group.protocol=consumer.
func TestTxnCommitOfOutsider(t *testing.T) {
	for _, policy := range []group.LegacyPolicy{group.DenyLegacy, group.WarnLegacy, group.AllowLegacy} {
		s := newNodeServer(t, func(_ *Options, o *coordinator.Options) { o.Group.LegacyTxnCommit = policy })
		topic, c := s.topic("t"), s.client()
		p := begin(c, "x")
		for version := int16(0); version <= 6; version++ {
			for i, by := range []kmsg.TxnOffsetCommitRequest{
				{Generation: -1}, {Generation: -1, MemberID: "m"}, {Generation: -2, MemberID: "m", InstanceID: ptr("i")}, {Generation: 0, MemberID: "m"},
			} {
				for _, isMissing := range []bool{true, false} {
					req := by
					req.TransactionalID, req.ProducerID, req.ProducerEpoch = "x", p.ProducerID, p.ProducerEpoch
					req.Group = fmt.Sprint(version, i, isMissing)
					req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", TopicID: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 5}}}}
					if !isMissing {
						do[*kmsg.OffsetCommitResponse](c, 8, &kmsg.OffsetCommitRequest{Group: req.Group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
							{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 900}}},
						}})
					}
					do[*kmsg.AddOffsetsToTxnResponse](c, 3, &kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Group: req.Group})

					var want *kerr.Error
					switch hasGeneration := version >= 3 && by.Generation >= 0; {
					case hasGeneration && isMissing && version < 6:
						want = kerr.IllegalGeneration
					case hasGeneration && isMissing:
						want = kerr.GroupIDNotFound
					case hasGeneration, policy == group.DenyLegacy && version >= 3:
						want = kerr.UnknownMemberID
					case policy == group.DenyLegacy:
						want = kerr.UnsupportedForMessageFormat
					}
					code := do[*kmsg.TxnOffsetCommitResponse](c, version, &req).Topics[0].Partitions[0].ErrorCode
					if got := kerr.TypedErrorForCode(code); got != want {
						t.Errorf("policy %d, version %d, member %q in generation %d, group missing: %t: got %v, want %v",
							policy, version, by.MemberID, by.Generation, isMissing, got, want)
					}
				}
			}
		}
	}
}
