package history

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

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

// Jobs and a script share their library's default client id, so the reset of the group c looks like one more run.
func TestUndoNamesAnUnnoticedGroupOfKcoord(t *testing.T) {
	w := newWorld(false)
	w.clientID = "rdkafka"
	var reset time.Time
	expect := func() {
		byEvent := &adminpb.PlanRestoreRequest{Target: &adminpb.PlanRestoreRequest_UndoEventMs{UndoEventMs: reset.UnixMilli()}}
		for _, req := range []*adminpb.PlanRestoresRequest{
			{Each: undo()}, {Each: undo(), Patterns: []string{"[a-c]"}}, {Each: undo(), SinceMs: reset.UnixMilli()}, {Each: byEvent},
		} {
			w.expectMany(req, "a=60 b=60 -c")
		}
		var m manyPlans
		w.check(&m, m.receive(w.t.Context(), w.api, &adminpb.PlanRestoresRequest{Each: forced(undo())}), "a=60 b=60")
		if !slices.Contains(m.warnings, `the plan leaves out these groups, although they may need a change: "c"`) {
			w.t.Errorf("a forced undo warns %q", m.warnings)
		}
	}
	w.run(t, 0, func() {
		w.consume(50, "a", "b", "idle")
		w.consume(60, "a", "b")
		w.consume(25, "c")
		w.consume(34, "c")
		advance(time.Minute)
		reset = time.Now()
		for _, id := range []string{"a", "b", "c"} {
			w.commit(id, 35)
		}
		advance(2 * time.Second)
		expect()
	})
	w.run(t, time.Hour, func() {
		expect()
		w.consume(44, "c", "new")
		expect()
	})
}

// With a tool's own client id, each reset of kcoord's groups has an event.
func TestUndoAcceptsAGroupOfKcoordThatTheToolHasSpared(t *testing.T) {
	w := newWorld(false)
	w.run(t, 0, func() {
		w.clientID = "rdkafka"
		w.consume(60, "a", "b")
		w.consume(34, "c", "d")
		w.clientID = "adminclient-1"
		for _, id := range []string{"a", "b", "c"} {
			w.commit(id, 35)
		}
		w.clientID = "rdkafka"
		advance(2 * time.Second)
		w.consume(44, "d")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=60 b=60 c=34")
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

// The group "late" stands for one with an open transaction.
func TestUndoIncludesLateRemovals(t *testing.T) {
	w := newWorld(false)
	w.run(t, 0, func() {
		w.topicID = w.topics.TopicInfo("t").TopicID
		remove := func(offset int64, ids ...string) (at int64) {
			w.consume(offset, ids...)
			defer advance(time.Minute)
			must(w.node.DeleteTopicOffsets(map[string][16]byte{"t": {}}))
			return time.Now().UnixMilli()
		}
		first := remove(60, "a", "b")
		remove(70, "late")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=60 b=60 late=70")
		byEvent := &adminpb.PlanRestoreRequest{Target: &adminpb.PlanRestoreRequest_UndoEventMs{UndoEventMs: first}}
		w.expectMany(&adminpb.PlanRestoresRequest{Each: byEvent}, "a=60 b=60 late=70")
		remove(80, "0-new", "a", "b")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "0-new=80 a=80 b=80")
	})
}

func TestUndoRefusesGroupsWithDeniedTopics(t *testing.T) {
	w := newWorld(false)
	w.run(t, 0, func() {
		w.topics.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			w.topics.KeepControl()
			resp := req.ResponseKind().(*kmsg.MetadataResponse)
			resp.Brokers = []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: 1}}
			for _, topic := range req.(*kmsg.MetadataRequest).Topics {
				if *topic.Topic == "secret" {
					resp.Topics = []kmsg.MetadataResponseTopic{{Topic: topic.Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code}}
				}
			}
			return resp, nil, resp.Topics != nil
		})
		w.topic, w.topicID = "secret", [16]byte{1}
		w.consume(20, "earlier")
		must(w.node.DeleteTopicOffsets(map[string][16]byte{"secret": {}}))
		w.consume(30, "both", "only")
		w.topic, w.topicID = "t", w.topics.TopicInfo("t").TopicID
		w.consume(60, "a", "both", "earlier")
		must(w.node.DeleteTopicOffsets(map[string][16]byte{"t": {}, "secret": {}}))
		w.expectMany(&adminpb.PlanRestoresRequest{Each: undo()}, "a=60 earlier=60 -both -only")
		w.expectMany(&adminpb.PlanRestoresRequest{Each: forced(undo())}, "a=60 both=60 earlier=60")
	})
}
