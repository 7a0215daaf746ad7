package compat

import (
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestReleasedDoubts commits a transaction that a release has left in doubt after a restore. It runs kcoord dev, whose broker
// accepts no transactions of another kcoord.
func TestReleasedDoubts(t *testing.T) {
	t.Parallel()
	eachRelease(t, "doubt.zip", writeDoubt, func(t *testing.T, file string) {
		broker := rig.DevWith(t, rig.Settings{"data": filepath.Join(unpack(t, file), "node")})
		out, err := broker.Dev.Admin("txns", "in-doubt")
		rig.Check(t, err)
		row := regexp.MustCompile(`writer +(\d+) +` + topic).FindStringSubmatch(out)
		if row == nil {
			t.Fatalf("the transaction is not in doubt:\n%s", out)
		}
		rig.Alone(broker.Dev).Admin("txns", "commit", "--producer-id", row[1], "--yes")
		if got := broker.Committed(topic); !slices.Equal(got, []string{"in doubt"}) {
			t.Errorf("the committed records are %q, want the one that was in doubt", got)
		}
	})
}

func writeDoubt(t *testing.T, file string) {
	dir := t.TempDir()
	dev := rig.DevWith(t, rig.Settings{"data": filepath.Join(dir, "node")}).Dev
	s := &recording{Site: &rig.Site{Kcoord: rig.Alone(dev)}, t: t}
	_, err := kadm.NewClient(dev.Franz(t)).CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1")}, topic)
	rig.Check(t, err)
	s.Kcoord.NewProducer("writer", rig.V1).Write(topic, "in doubt")
	dev.Stop()
	rig.MustRun(t, "backup", "restore", dev.Data(), "--data", dev.Data())
	dev.Start()
	s.expectOutput(`writer +\d+ +`+topic, "txns", "in-doubt")
	dev.Kill()
	pack(t, dir, file)
}

// TestReleasedEpochs opens a consumer group whose member has joined after a restore. The member can still commit. Release 0.8.0 gave
// it an epoch whose first byte is not zero, and librdkafka would read that epoch as a part of the member id.
func TestReleasedEpochs(t *testing.T) {
	t.Parallel()
	eachRelease(t, "epochs.zip", func(t *testing.T, file string) {
		dir := t.TempDir()
		s := newRecording(t, dir, false)
		rig.Check(t, s.Broker().Dev.CreateTopic(topic))
		s.Kcoord.Start()
		s.Node().Stop()
		rig.MustRun(t, "backup", "restore", s.Node().Data(), "--data", s.Node().Data())
		s.Kcoord.Start()
		s.consumerHeartbeat(1, "member", 0)
		s.archive(dir, file)
	}, func(t *testing.T, file string) {
		s := newRecording(t, unpack(t, file), false)
		s.Kcoord.Start()
		members := ask(s, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"readers"}},
			func(r *kmsg.ConsumerGroupDescribeResponse) int16 { return r.Groups[0].ErrorCode }).Groups[0].Members
		if len(members) != 1 {
			t.Fatalf("got the members %+v, want one", members)
		}
		ask(s, &kmsg.OffsetCommitRequest{
			Version: 9, Group: "readers", MemberID: members[0].MemberID, Generation: members[0].MemberEpoch,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7}}}},
		}, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })

		if joined := s.consumerHeartbeat(1, "new", 0); joined.MemberID != nil && joined.MemberEpoch >= 1<<24 {
			t.Errorf("the response has a member id, followed by the epoch %d", joined.MemberEpoch)
		}
		chosen := s.consumerHeartbeat(0, "", 0).MemberID
		if chosen == nil {
			t.Fatal("a member with version 0 does not learn its id")
		}
		for _, id := range []string{members[0].MemberID, "new", *chosen} {
			s.consumerHeartbeat(1, id, -1)
		}
		if epoch := s.consumerHeartbeat(0, "", 0).MemberEpoch; epoch >= 1<<24 {
			t.Errorf("the first member of the empty group gets the epoch %d", epoch)
		}
	})
}

// consumerHeartbeat joins the group "readers" with epoch 0, and leaves it with epoch -1.
func (s *recording) consumerHeartbeat(version int16, id string, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
	return ask(s, &kmsg.ConsumerGroupHeartbeatRequest{
		Version: version, Group: "readers", MemberID: id, MemberEpoch: epoch, RebalanceTimeoutMillis: 1_800_000,
		SubscribedTopicNames: []string{topic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}, func(r *kmsg.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode })
}
