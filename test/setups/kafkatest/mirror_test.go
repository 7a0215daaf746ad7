//go:build kafka && full

package kafkatest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// startWithSlowMirror starts a sidecar whose mirror copies only urgent changes soon.
func startWithSlowMirror(t *testing.T) *sidecar {
	s := startSidecar(t)
	s.Settings["offsets.mirror.interval.ms"] = "3600000"
	s.CrashAndRestart()
	return s
}

// awaitOffset waits until an address shows an offset for the first partition of a topic.
func awaitOffset(t *testing.T, at rig.Address, group, topic string, want int64) {
	t.Helper()
	rig.Retry(t, fmt.Sprint("the offset ", want), func() error {
		offset, err := at.Offset(group, topic)
		if err == nil && offset != want {
			err = fmt.Errorf("got %d", offset)
		}
		return err
	})
}

func (s *sidecar) commitAtBroker(group, topic string, offset int64) {
	s.t.Helper()
	rig.Retry(s.t, "a commit", func() error {
		// The broker creates __consumer_offsets when it is first asked for a coordinator.
		if _, err := rig.Ask[*kmsg.FindCoordinatorResponse](s.broker.Direct, &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: group}); err != nil {
			return err
		}
		return s.broker.Direct.Commit(group, topic, offset)
	})
}

func (s *sidecar) expectAtBroker(group, topic string, want int64) {
	s.t.Helper()
	if offset, err := s.broker.Direct.Offset(group, topic); offset != want || err != nil {
		s.t.Fatalf("the broker has the offset %d, not %d: %v", offset, want, err)
	}
}

func TestMirrorWaitsForMarkers(t *testing.T) {
	s, group := startSidecar(t), t.Name()
	s.Settings["transaction.offset.commit.legacy"] = "allow"
	s.CrashAndRestart()
	topic := s.newTopic("records").Name
	rig.Retry(t, "a commit", func() error { return s.Commit(group, topic, 0) })
	awaitOffset(t, s.broker.Direct, group, topic, 0)
	p := rig.Alone(s.Node).NewProducer(group, rig.TransactionVersion(2))
	p.Write(topic, "paid")
	p.SendOffset(group, topic, 42)
	marker := s.toBroker.Stall(kmsg.WriteTxnMarkers.Int16())
	p.Commit()
	awaitOffset(t, s.Address, group, topic, 42)
	expectWaiting := func() {
		rig.Await(t, "the mirror to wait", func() bool {
			out, _ := s.Admin("groups", "list", "-o", "json")
			return strings.Contains(out, "still lacks markers")
		})
		s.expectAtBroker(group, topic, 0)
	}
	expectWaiting()

	s.CrashAndRestart() // loses the names of the transaction's groups
	rig.Retry(t, "a commit", func() error { return s.Commit("unrelated", topic, 7) })
	awaitOffset(t, s.broker.Direct, "unrelated", topic, 7)
	expectWaiting()
	marker.Release()
	awaitOffset(t, s.broker.Direct, group, topic, 42)
}

func TestCommandsWaitForMirror(t *testing.T) {
	s, group := startWithSlowMirror(t), t.Name()
	topic := s.newTopic("records").Name
	s.commitAtBroker(group, topic, 1000)
	outputOf(t)(s.Admin("groups", "take", group, "--yes"))
	outputOf(t)(s.Admin("offsets", "set", group, topic+":0=0", "--yes"))
	s.expectAtBroker(group, topic, 0)

	deletion := s.toBroker.Stall(kmsg.DeleteGroups.Int16())
	rig.Expect(t, outputOf(t)(s.Admin("groups", "delete", group, "--yes")), "warning: the broker may still have the old offsets")
	awaitOffset(t, s.Address, group, topic, -1)
	deletion.Release()
	awaitOffset(t, s.broker.Direct, group, topic, -1)
}

func TestImportOfLowerOffsets(t *testing.T) {
	s, must := startWithSlowMirror(t), outputOf(t)
	topic, left, taken := s.newTopic("records").Name, t.Name()+"-left", t.Name()+"-taken"
	other, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topic))
	rig.Check(t, err)
	defer other.Close()
	source := other.ListenAddrs()[0]
	for _, group := range []string{left, taken} {
		s.commitAtBroker(group, topic, 1000)
		rig.Check(t, rig.Address(source).Commit(group, topic, 10))
	}
	must(s.Admin("groups", "take", taken, "--yes"))

	rig.Expect(t, must(s.Admin("offsets", "import", "--from", source, "--yes")), "There is nothing to copy")
	rig.Expect(t, must(s.Admin("offsets", "import", "--from", source, "--yes", "--overwrite")), "Copied 2 offsets of 2 groups")
	rig.Expect(t, must(s.Admin("groups", "list", "--owner", "broker")), left)
	for _, group := range []string{left, taken} {
		s.expectAtBroker(group, topic, 10)
		must(s.Admin("offsets", "undo", group, "--yes", "--force"))
		awaitOffset(t, s.Address, group, topic, 1000)
	}
}

// TestConsumerSurvivesLoss sends a heartbeat of kcoord's member to the broker. Any other error would end the client.
func TestConsumerSurvivesLoss(t *testing.T) {
	s, group := startSidecar(t), t.Name()
	topic := s.newTopic("records").Name
	heartbeat := func() error {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch = group, "member", 5
		resp, err := rig.Ask[*kmsg.ConsumerGroupHeartbeatResponse](s.broker.Direct, req)
		rig.Check(t, err)
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	for _, step := range []struct {
		protocol rig.Protocol
		want     *kerr.Error
	}{{rig.Consumer, kerr.UnknownMemberID}, {rig.Classic, kerr.GroupIDNotFound}} { // a classic copy lets the brokers roll back
		member := s.Franz(t, step.protocol.Franz(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))...)
		step.protocol.AwaitGroup(t, member, group)
		rig.Await(t, step.want.Message, func() bool { return fmt.Sprint(heartbeat()) == step.want.Error() })
		member.Close()
	}
}

// TestGiveBackToKafka3 needs commits with their own retention time, because the broker cannot restart the group's.
func TestGiveBackToKafka3(t *testing.T) {
	b := rig.NewBrokers(t, 1, quickSettings)[0]
	b.ClassPath = rig.Jars(t, "3.9.1")
	s := startOwnSidecar(t, b, nil)
	topic := s.newTopic("records").Name
	member := b.Direct.Franz(t, kgo.ConsumerGroup("g"), kgo.ConsumeTopics(topic))
	rig.Await(t, "a member", func() bool { _, generation := member.GroupMetadata(); return generation > 0 })
	member.Close()
	rig.Retry(t, "a commit", func() error { return b.Direct.Commit("g", topic, 500) })
	outputOf(t)(s.Admin("groups", "take", "g", "--yes"))
	rig.Retry(t, "a commit", func() error { return s.Commit("g", topic, 1000) })
	outputOf(t)(s.Admin("groups", "give-back", "g", "--yes"))
	s.expectAtBroker("g", topic, 1000)

	reader := b.Direct.Franz(t, kgo.ConsumeTopics("__consumer_offsets"))
	for {
		fetches := reader.PollFetches(t.Context())
		rig.Check(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			var key kmsg.OffsetCommitKey
			var value kmsg.OffsetCommitValue
			if key.ReadFrom(r.Key) != nil || key.Version > 1 || value.ReadFrom(r.Value) != nil || value.Offset != 1000 {
				continue
			}
			if value.ExpireTimestamp <= value.CommitTimestamp {
				t.Errorf("the offset has no retention time of its own: %+v", value)
			}
			return
		}
	}
}
