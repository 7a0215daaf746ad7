package compat

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestReleasedHolds opens a held group. It had the offset 10 when its producer started. An auto-commit then stored 20 before
// the refusal, so only the history has the way back. TestReleasedCures has an auto-commit that follows the refusal.
func TestReleasedHolds(t *testing.T) {
	t.Parallel()
	eachRelease(t, "hold.zip", nil, func(t *testing.T, file string) {
		s := newPastRecording(t, unpack(t, file))
		s.Kcoord.Start()
		if got, err := s.Node().Offset("refused", topic); err == nil {
			t.Errorf("a consumer of the held group gets the offset %d", got)
		}
		s.Kcoord.Admin("groups", "cure", "refused", "--go-back", "--yes")
		if got := s.Kcoord.Offset("refused", topic); got != 10 {
			t.Errorf("the offset after the cure is %d, want 10", got)
		}
	})
}

// TestReleasedGuards opens the refusal of a group that the broker owns and kcoord guards. A commit at the broker has passed the
// refused records.
func TestReleasedGuards(t *testing.T) {
	t.Parallel()
	eachRelease(t, "guard.zip", writeGuard, func(t *testing.T, file string) {
		s, atBroker := newGuardRecording(t, unpack(t, file))
		s.Kcoord.Start()
		s.Kcoord.Admin("groups", "cure", "refused", "--go-back", "--yes")
		if got := atBroker.Kcoord.Offset("refused", topic); got < 0 || got > 10 { // kcoord does not know when a producer of the broker started
			t.Errorf("the offset after the cure is %d, want at most 10", got)
		}
		s.expectAnswerWithoutMember(atBroker.newProducerWith("later", 10*time.Minute), 30, kerr.UnknownMemberID)
	})
}

// newGuardRecording also returns a view of the broker. That broker accepts commits without a member, as Kafka does.
func newGuardRecording(t *testing.T, dir string) (s, atBroker *recording) {
	s = newPastRecording(t, dir)
	s.Node().Settings["offsets.topic.num.partitions"], s.Node().Settings["transaction.state.log.num.partitions"] = "1", "1" // for withNode
	broker := s.Broker().Dev
	broker.Stop()
	broker.Settings["transaction.offset.commit.legacy"] = "allow"
	broker.Start()
	return s, &recording{Site: rig.NewSite(s.Brokers, rig.Alone(broker)), t: t}
}

// writeGuard turns the guard on in this process, because the broker in kcoord dev has no streams groups.
func writeGuard(t *testing.T, file string) {
	dir := t.TempDir()
	s, atBroker := newGuardRecording(t, dir)
	rig.Check(t, s.Broker().Dev.CreateTopic(topic))
	atBroker.commit("refused", noMember, 10)
	s.Kcoord.Start()
	s.Node().Stop()
	withNode(t, dir, func(n *coordinator.Node) {
		done := make(chan error, 1)
		n.Group(membercheck.Guard{Group: "refused", IsOn: true}, func(_ group.Response, err error) { done <- err })
		rig.Check(t, <-done)
	})
	s.Kcoord.Start()
	p := atBroker.newProducerWith("refused", 10*time.Minute)
	s.expectAnswerWithoutMember(p, 20, kerr.UnknownMemberID)
	s.end(p, false)
	atBroker.commit("refused", noMember, 20)
	s.archive(dir, file)
}
