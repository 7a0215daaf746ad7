package group

import (
	"cmp"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/history"
)

// This file decides whether a commit that a history.Habit reports as unusual really needs a history event. It looks at all
// partitions of the commit together. A Habit tracks the commits of just one partition, and only since the group was loaded. So it
// reports some ordinary commits as unusual: after each start of kcoord, in a new group, and for a partition that some commits
// have omitted.

// maxReconnectPause limits the time between a partition's last commit before a reconnect and its first commit after it. After a
// longer pause, the commit does not count as ordinary.
const maxReconnectPause = time.Minute

// isOrdinary reports whether a commit looks like the normal progress of a consumer. The commit must not lower any offset.
func (h *recorder) isOrdinary(e *entry, c *history.Commit, recs []state.Record) bool {
	g, by := h.m.hard.Group(e.id), c.By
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
		isMoved, isOld := next.Offset > last.Offset, last.At < h.openedAt
		followsPlan := isMoved && !isOld && last.Habit == history.Habit{}
		if followsPlan || !goesOn(&last, next, by, last.Committed.Before(previous)) {
			return false
		}
		isKnown = isKnown || isMoved && last.Habit.IsOf(by)
		predatesStart = predatesStart && isOld
	}
	// kcoord forgets who sent the earlier commits when it restarts. So it assumes that a commit right after a restart comes from
	// the group's consumer. A tool's commit is then noticed only if it moves an offset far ahead. After a rebalance, kcoord no
	// longer makes this assumption, because a new member may have skipped deleted records.
	followsStart := predatesStart && !e.hasRebalanced && !previous.IsZero() && h.m.now.Sub(previous).Abs() <= history.MaxStartPause
	return isKnown || followsStart || !c.HadMembers && h.followReconnect(g, e.committer, by, recs)
}

// presumeSender records the sender of a commit as the last committer of its partitions. It does so only where the previous offset
// was stored before the shard opened, because kcoord does not know who committed that offset. Call it only for a commit that
// looks like a consumer's normal progress.
func (h *recorder) presumeSender(g *state.Group, by history.Committer, recs []state.Record) {
	for i := range recs {
		if committedOffset(g, &recs[i]).At < h.openedAt {
			recs[i].Offset.Habit.Presume(by)
		}
	}
}

// goesOn reports whether the change of a partition's offset from last to next looks like a consumer's progress. wasLeftOut means
// that the group has made another commit in between, which did not include this partition.
func goesOn(last, next *state.Offset, by history.Committer, wasLeftOut bool) bool {
	dropsEpoch := last.LeaderEpoch >= 0 && next.LeaderEpoch < 0
	dropsMetadata := last.Metadata != "" && next.Metadata == ""
	step, isOwn := next.Offset-last.Offset, last.Habit.IsOf(by)
	usual := cmp.Or(last.Habit.Usual(), last.Offset) // how far a commit usually advances the offset; if that is unknown, the last offset serves as an upper bound
	switch {
	case dropsEpoch, dropsMetadata:
		return false
	case step == 0:
		return true
	case last.Habit.AwaitsNext(by) && !(isOwn && wasLeftOut): // restore.Judge needs an event for this commit, unless the same sender has committed in between without this partition
		return false
	case isOwn && usual == 0: // the consumer began at an empty partition, so it is not known how far its offset usually advances
		return true
	case wasLeftOut: // earlier commits omitted the partition, so its offset may advance several times as far as usual
		return !history.IsJump(step/history.JumpFactor, usual)
	}
	return !history.IsJump(step, usual)
}

// followReconnect reports whether the two committers are the same consumer, before and after a reconnect. If so, it transfers the
// group's commit habits (history.Habit) to the new connection.
//
// This is a guess: if a consumer is not a group member, kcoord can identify it only by its connection. Each condition below
// prevents some admin tool from being mistaken for that consumer.
func (h *recorder) followReconnect(g *state.Group, earlier, by history.Committer, recs []state.Record) bool {
	if g == nil || !by.MayContinue(earlier) || len(recs) <= g.Offsets()/2 { // require most of the group's partitions in one commit, because a tool may reset them one by one
		return false
	}
	moved, usual := 0, 0
	for i := range recs {
		last := committedOffset(g, &recs[i])
		step := recs[i].Offset.Offset - last.Offset
		if step == 0 {
			continue
		}
		if !last.Habit.IsSettledWith(earlier) || h.m.now.Sub(last.Committed).Abs() > maxReconnectPause {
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
	for habit := range g.Habits {
		habit.Reconnect(earlier, by)
	}
	return true
}
