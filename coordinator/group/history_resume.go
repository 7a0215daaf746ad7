package group

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/storage"
)

// This file finds the evidence that a consumer has kept running through a reconnect or a restart of kcoord.

// maxReconnectPause is the longest time between the commits before and after a reconnect.
const maxReconnectPause = 5 * time.Minute

// hasOnlyReconnected judges a sender that is no member. A consumer that starts may pass deleted records, so it does not count.
// Neither does a producer, because its consumer fetches on another connection. Tools usually drop leader epochs and metadata.
func (m *Machine) hasOnlyReconnected(c *history.Commit, last, next *state.Offset) bool {
	dropsEpoch := last.LeaderEpoch >= 0 && next.LeaderEpoch < 0
	if c.IsPending || m.sender.hasFetched || dropsEpoch || c.Edit == history.ErasesMetadata {
		return false
	}
	return m.now.Sub(last.Committed).Abs() <= maxReconnectPause
}

// wasAssignedBefore reports whether a member already had its assignment at an offset of the log.
func (e *entry) wasAssignedBefore(g *state.Group, member string, at storage.Offset) bool {
	assignment := state.Record{Kind: state.KindGroup}
	if e.kind == kindConsumer {
		key, err := (&groupmeta.ConsumerGroupCurrentMemberAssignmentKey{Group: e.id, MemberID: member}).AppendTo(nil)
		if err != nil {
			return false
		}
		assignment = state.Record{Kind: state.KindOther, Key: key}
	}
	assignedAt := g.At(&assignment)
	return 0 <= assignedAt && assignedAt < at
}

func paceOf(g *state.Group, by history.Committer, recs []state.Record) (pace history.Pace) {
	steps, usual := 0, 0
	for i := range recs {
		last, to := committedOffset(g, &recs[i]), recs[i].Offset.Offset
		if last.Offset < 0 || to <= last.Offset {
			continue
		}
		step := to - last.Offset
		steps++
		if last.Habit.IsUsual(step) {
			usual++
		}
		if last.Habit.IsOf(by) && (pace.Smallest == 0 || step < pace.Smallest) {
			pace.Smallest = step
		}
	}
	pace.IsUsual = usual > steps/2
	return pace
}
