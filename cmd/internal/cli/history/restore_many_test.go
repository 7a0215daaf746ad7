package history

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// The reset of the group c looks like one more step of its consumer.
func TestUndoRefusesAnUnnoticedGroup(t *testing.T) {
	w := newWorld(true)
	w.run(t, 0, func() {
		w.consume(60, "a", "b", "idle")
		w.consume(34, "c")
		w.reset(60, 35, "a", "b", "c")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=60 b=60 -c")
		w.consume(44, "c", "new")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=60 b=60 -c")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: forced(undo())}, "a=60 b=60")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo(), Patterns: []string{"a|b|idle"}}, "a=60 b=60")
	})
}

// These consumers commit leader epochs, unlike the tool. So the history shows that the tool has not changed the group d.
func TestUndoAcceptsAGroupThatTheToolHasSpared(t *testing.T) {
	w := newWorld(true)
	w.run(t, 0, func() {
		w.leaderEpoch = 3
		w.consume(60, "a", "b")
		w.consume(34, "c", "d")
		w.leaderEpoch = -1
		w.reset(60, 35, "a", "b", "c")
		w.leaderEpoch = 3
		w.consume(44, "c", "d")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=60 b=60 c=34")
	})
}

func TestUndoRefusesTheGroupBeforeAPause(t *testing.T) {
	w := newWorld(true)
	w.run(t, 0, func() {
		w.consume(60, "a", "b", "c")
		w.reset(60, 0, "c")
		w.reset(60, 0, "a", "b")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=60 b=60 -c")
	})
}

func TestUndoRefusesAGroupWithAGap(t *testing.T) {
	w := newWorld(false)
	w.run(t, 0, func() { w.consume(60, "a", "b", "c") })
	w.isHistoryOff = true
	w.run(t, time.Minute, func() { w.reset(60, 0, "c") })
	w.isHistoryOff = false
	w.run(t, 2*time.Minute, func() {
		w.reset(60, 0, "a", "b")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=60 b=60")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo(), SinceMs: time.Now().Add(-time.Hour).UnixMilli()}, "a=60 b=60 -c")
	})
}

// The group "old" has read an earlier topic of the same name.
func TestUndoOfOffsetsRemovedWithTheirTopic(t *testing.T) {
	w := newWorld(false)
	w.run(t, 0, func() {
		w.topicID = [16]byte{1}
		w.consume(30, "old")
		w.topicID = w.topics.TopicInfo("t").TopicID
		w.consume(60, "a", "b")
		must(w.node.DeleteTopicOffsets(map[string][16]byte{"t": {}}))
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=60 b=60")
	})
}
