package group

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/history"
)

// A consumer that is no member is known only by its connection. This file recognizes it on a new connection, so that a reconnect
// needs no event. Each condition keeps some tool from passing as that consumer.

// maxReconnectPause is the longest time between a partition's commits before and after a reconnect.
const maxReconnectPause = time.Minute

// followReconnect reports whether the sender of a commit is e.committer on a new connection. If so, the sender inherits its habits.
func (m *Machine) followReconnect(e *entry, by history.Committer, recs []state.Record) bool {
	g, previous := m.hard.Group(e.id), e.committer
	if g == nil || !by.MayContinue(previous) || !m.goesOnAsUsual(g, previous, recs) {
		return false
	}
	if len(recs) <= g.Offsets()/2 { // a tool may reset one partition after the other, and an undo needs them all
		return false
	}
	for h := range g.Habits {
		h.Reconnect(previous, by)
	}
	return true
}

// goesOnAsUsual reports whether a commit looks like the next one of a committer.
func (m *Machine) goesOnAsUsual(g *state.Group, by history.Committer, recs []state.Record) bool {
	moved, usual := 0, 0
	for i := range recs {
		last, next := committedOffset(g, &recs[i]), &recs[i].Offset
		dropsEpoch := last.LeaderEpoch >= 0 && next.LeaderEpoch < 0
		dropsMetadata := last.Metadata != "" && next.Metadata == ""
		if last.Offset < 0 || next.Offset < last.Offset || dropsEpoch || dropsMetadata {
			return false
		}
		step := next.Offset - last.Offset
		if step == 0 {
			continue
		}
		if !last.Habit.IsSettledWith(by) || last.Habit.IsJump(step) || m.now.Sub(last.Committed).Abs() > maxReconnectPause {
			return false
		}
		moved++
		if last.Habit.IsUsual(step) {
			usual++
		}
	}
	return usual > moved/2
}
