package group

import (
	"cmp"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/history"
)

// A history.Habit knows only its own partition, and only since the group was loaded. So it asks for an event after each start, in
// a young group, and for a partition that some commits have left out. This file judges such a commit as a whole.

// maxReconnectPause is the longest time between a partition's commits before and after a reconnect.
const maxReconnectPause = time.Minute

// isOrdinary reports whether a commit that moves no offset back continues a consumer's work.
func (m *Machine) isOrdinary(e *entry, c *history.Commit, recs []state.Record) bool {
	g, by := m.hard.Group(e.id), c.By
	var previous time.Time // the latest commit of any of these partitions
	for i := range recs {
		if last := committedOffset(g, &recs[i]); last.Committed.After(previous) {
			previous = last.Committed
		}
	}
	isKnown, predatesStart := false, true
	for i := range recs {
		last, next := committedOffset(g, &recs[i]), &recs[i].Offset
		if last.Offset < 0 {
			continue
		}
		isMoved, isOld := next.Offset > last.Offset, last.At < m.openedAt
		followsPlan := isMoved && !isOld && last.Habit == history.Habit{}
		if followsPlan || !goesOn(&last, next, by, last.Committed.Before(previous)) {
			return false
		}
		isKnown = isKnown || isMoved && last.Habit.IsOf(by)
		predatesStart = predatesStart && isOld
	}
	// A start forgets the senders. So a tool that comes directly afterwards passes as the consumer, unless its step is large.
	// After a rebalance, the sender may be a new member, which can have passed deleted records.
	followsStart := predatesStart && !e.hasRebalanced && !previous.IsZero() && m.now.Sub(previous).Abs() <= history.MaxStartPause
	return isKnown || followsStart || !c.HadMembers && m.followReconnect(g, e.committer, by, recs)
}

// presumeSender makes the sender of an ordinary commit the committer of the partitions that have not moved since the start.
func (m *Machine) presumeSender(g *state.Group, by history.Committer, recs []state.Record) {
	for i := range recs {
		if committedOffset(g, &recs[i]).At < m.openedAt {
			recs[i].Offset.Habit.Presume(by)
		}
	}
}

// goesOn reports whether an offset moves like a consumer's. The argument wasLeftOut means that a later commit has lacked the partition.
func goesOn(last, next *state.Offset, by history.Committer, wasLeftOut bool) bool {
	dropsEpoch := last.LeaderEpoch >= 0 && next.LeaderEpoch < 0
	dropsMetadata := last.Metadata != "" && next.Metadata == ""
	step, isOwn := next.Offset-last.Offset, last.Habit.IsOf(by)
	usual := cmp.Or(last.Habit.Usual(), last.Offset) // no earlier step was larger than the offset itself
	switch {
	case dropsEpoch, dropsMetadata:
		return false
	case step == 0:
		return true
	case last.Habit.AwaitsNext(by) && !(isOwn && wasLeftOut): // otherwise the commit that left the partition out was the awaited one
		return false
	case isOwn && usual == 0: // a consumer has begun at an empty partition, and its first step has no measure
		return true
	case wasLeftOut: // the step may stand for several commits
		return !history.IsJump(step/history.JumpFactor, usual)
	}
	return !history.IsJump(step, usual)
}

// followReconnect reports whether the sender of a commit is the earlier one on a new connection. If so, it inherits the habits.
// A consumer that is no member is known only by its connection. Each condition keeps some tool from passing as that consumer.
func (m *Machine) followReconnect(g *state.Group, earlier, by history.Committer, recs []state.Record) bool {
	if g == nil || !by.MayContinue(earlier) || len(recs) <= g.Offsets()/2 { // a tool may reset one partition after the other
		return false
	}
	moved, usual := 0, 0
	for i := range recs {
		last := committedOffset(g, &recs[i])
		step := recs[i].Offset.Offset - last.Offset
		if step == 0 {
			continue
		}
		if !last.Habit.IsSettledWith(earlier) || m.now.Sub(last.Committed).Abs() > maxReconnectPause {
			return false
		}
		moved++
		if last.Habit.IsUsual(step) {
			usual++
		}
	}
	if usual <= moved/2 {
		return false
	}
	for h := range g.Habits {
		h.Reconnect(earlier, by)
	}
	return true
}
