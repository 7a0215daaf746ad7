package moves_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/internal/cluster"
)

// planGiveBack returns the plan for the group g, as "status: detail".
func (w *world) planGiveBack() (plan string) {
	w.must(w.kcoord.Move(w.t.Context(), []string{"g"}, planGiveBack, func(r coordinator.MoveReport) { plan = string(r.Status) + ": " + r.Detail }))
	return plan
}

func TestGiveBackMentionsHiddenOffsets(t *testing.T) {
	inWorld(t, "a stopped group", func(w *world) {
		w.must(outsider("g").commit(w.kcoord, 1))
		do[setaside.Result](w.kcoord, setaside.Remove{Group: "g", Topics: map[string][16]byte{"t": {}}, OldIDs: map[string][16]byte{"t": topicID}})
		if plan := w.planGiveBack(); !strings.Contains(plan, "the offsets of deleted topics do not move") {
			w.t.Error(plan)
		}
	})
}

func TestGiveBackChecksTheBrokersLimits(t *testing.T) {
	classic := func(w *world) { join(w.kcoord, "g", false) } // with a session of ten minutes
	consumer := func(w *world) {
		do[any](w.kcoord, group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: &kmsg.ConsumerGroupHeartbeatRequest{
			Group: "g", MemberID: "m", ServerAssignor: new("uniform"), SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}})
	}
	mixed := func(w *world) {
		consumer(w)
		r := member{group: "g"}.joinRequest()
		r.ProtocolType, r.Protocols[0].Metadata = "consumer", (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil)
		do[any](w.kcoord, r)
	}
	for _, c := range []struct {
		start                     func(*world)
		setting, refuses, accepts string
	}{
		{classic, "group.min.session.timeout.ms", "600001", "600000"},
		{classic, "group.max.session.timeout.ms", "599999", "600000"},
		{classic, "group.max.size", "0", "1"},
		{consumer, "group.consumer.assignors", "range", "range, uniform"},
		{consumer, "group.consumer.assignors", "a.RangeAssignor", "a.UniformAssignor"},
		{mixed, "group.consumer.max.size", "1", "2"},
		{mixed, "group.max.session.timeout.ms", "599999", "600000"},
		{mixed, "group.consumer.migration.policy", "DOWNGRADE", "upgrade"},
	} {
		inWorld(t, c.setting, func(w *world) {
			w.must(outsider("g").commit(w.kcoord, 1))
			c.start(w)
			w.fake.Settings = map[string]string{c.setting: c.refuses}
			w.expect(giveBack, "the broker's "+c.setting)
			w.expectOwner(w.kcoord, 1)
			w.fake.Settings[c.setting] = c.accepts
			if plan := w.planGiveBack(); plan != "planned: all members pause for one rebalance" {
				w.t.Error(plan)
			}
		})
	}
	for failure, want := range map[error]string{
		kerr.ClusterAuthorizationFailed: "planned: .*lacks DescribeConfigs",
		cluster.ErrUnsupported:          "planned: .*does not show its settings",
		errDown:                         "refused: .*the broker is down",
	} {
		inWorld(t, failure.Error(), func(w *world) {
			classic(w)
			w.failWith(failing(kmsg.DescribeConfigs, failure))
			if plan := w.planGiveBack(); !regexp.MustCompile(want).MatchString(plan) {
				w.t.Error(plan)
			}
		})
	}
	inWorld(t, "the broker is down for a second", func(w *world) {
		classic(w)
		w.fake.Settings = map[string]string{"group.max.size": "0"}
		w.failWith(failing(kmsg.DescribeConfigs, errDown))
		time.AfterFunc(time.Second, func() { w.failWith(nil) })
		w.expect(giveBack, "group.max.size")
	})
}
