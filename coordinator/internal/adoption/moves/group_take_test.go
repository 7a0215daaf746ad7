package moves_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

// denyTopic restarts kcoord with an account that may neither read one topic nor delete offsets.
func (w *world) denyTopic(topic string) {
	w.kcoord.Close()
	w.mu.Lock()
	w.fake.Topics["t"] = clustertest.Topic{ID: topicID, Partitions: 1}
	w.fake.Topics[topic] = clustertest.Topic{IsHidden: true}
	w.fake.Refusals[kmsg.OffsetDelete] = kerr.GroupAuthorizationFailed.Code
	w.mu.Unlock()
	w.start()
}

func TestTakeChecksTopicRights(t *testing.T) {
	for name, prepare := range map[string]func(w *world) (member string){
		"an offset": func(w *world) string {
			w.must(outsider("g").commit(w.broker, 1))
			return ""
		},
		"a consumer's subscription": func(w *world) string { return join(w.broker, "g", true).id },
		"a classic subscription": func(w *world) string {
			req := member{group: "g"}.joinRequest()
			req.ProtocolType, req.Protocols[0].Metadata = "consumer", (&kmsg.ConsumerMemberMetadata{Version: 3, Topics: []string{"t"}}).AppendTo(nil)
			joined := do[*kmsg.JoinGroupResponse](w.broker, req)
			do[any](w.broker, group.Sync{SyncGroupRequest: &kmsg.SyncGroupRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation}})
			return joined.MemberID
		},
		"a regular expression": func(w *world) string {
			req := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", SubscribedTopicRegex: new("t.*"), Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
			epoch := do[*group.ConsumerReply](w.broker, group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: req}).MemberEpoch
			do[any](w.broker, group.ResolveRegex{Group: "g", Topics: map[string][]string{"t.*": {"t"}}, Version: 1})
			do[any](w.broker, member{"g", "m", epoch, true}.rejoinRequest())
			return "m"
		},
	} {
		inWorld(t, name, func(w *world) {
			id := prepare(w)
			w.denyTopic("t")
			w.owner("g", id)
			for _, c := range []coordinator.MoveOptions{planTake, take} {
				w.expect(c, `refused: kcoord's account lacks the right Read on the topic "t"`)
			}
			w.denyTopic("other")
			w.owner("g", id)
			plan := run(w.t.Context(), w.kcoord, planTake, "g")
			if !strings.Contains(plan, "no rebalance; kcoord's account lacks Delete") {
				w.t.Errorf("the plan is %q", plan)
			}
			w.expect(take, "moved")
		})
	}
}

// The broker lists such a group, although its log has no record of it.
func TestTakeOfAGroupWithoutRecords(t *testing.T) {
	inWorld(t, "its offsets were deleted", func(w *world) {
		w.must(outsider("g").commit(w.broker, 1))
		do[any](w.broker, group.DeleteOffsets{OffsetDeleteRequest: &kmsg.OffsetDeleteRequest{
			Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)}},
		}})
		w.expect(take, "moved")
		if w.owner("g", "") != w.kcoord {
			w.t.Error("the broker still owns the group")
		}
	})
	inWorld(t, "its offsets are in another partition", func(w *world) {
		w.must(outsider("g").commit(w.broker, 1))
		w.mu.Lock()
		w.fake.Logs[0].Batches = nil
		w.mu.Unlock()
		w.expect(take, "refused: its partition of __consumer_offsets lacks its offsets")
	})
}

// Kafka 4.4.0 can turn an empty consumer group into a classic one without writing tombstones.
func TestTakeOfAFormerConsumerGroup(t *testing.T) {
	becomeClassic := func(w *world) member {
		former := w.runningAtBroker(true)
		former.generation = -1
		do[any](w.broker, former.rejoinRequest())
		w.mu.Lock()
		before := len(w.fake.Logs[0].Batches)
		w.mu.Unlock()
		m := join(w.broker, "g", false)
		w.mu.Lock()
		w.fake.Logs[0].Batches = w.fake.Logs[0].Batches[:before]
		w.mu.Unlock()
		return m
	}
	inWorld(t, "the log has its generation", func(w *world) {
		m := becomeClassic(w)
		m.generation = do[*kmsg.JoinGroupResponse](w.broker, m.joinRequest()).Generation
		do[any](w.broker, group.Sync{SyncGroupRequest: &kmsg.SyncGroupRequest{Group: "g", MemberID: m.id, Generation: m.generation}})
		w.owner("g", m.id)
		w.expect(take, "moved")
		if offset := offsetAt(w.kcoord, "g"); offset != 1 {
			w.t.Errorf("the offset is %d", offset)
		}
		w.must(m.commit(w.kcoord, 2))
	})
	inWorld(t, "the log has no generation yet", func(w *world) {
		w.owner("g", becomeClassic(w).id)
		w.expect(take, "refused: its members are changing")
	})
}

func TestLateLeaveGroup(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		inWorld(t, fmt.Sprint("restarts=", restarts), func(w *world) {
			m, first := w.runningAtBroker(true), w.kcoord
			w.failWith(func(req kmsg.Request) error {
				leave, isLeave := req.(*kmsg.LeaveGroupRequest)
				if !isLeave {
					return nil
				}
				w.failWith(nil)
				time.AfterFunc(50*time.Second, func() { do[any](w.broker, group.Leave{LeaveGroupRequest: leave}) })
				if restarts {
					go first.Close()
					time.Sleep(time.Second)
				}
				return errDown
			})
			run(w.t.Context(), w.kcoord, take, "g")
			if restarts {
				time.Sleep(2 * time.Second)
				w.start()
				time.Sleep(2 * time.Second)
			}
			do[any](w.kcoord, group.Leave{LeaveGroupRequest: &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}}})
			w.expect(giveBack, "moved")
			join(w.broker, "g", true)
			time.Sleep(time.Minute)
			if membersAt(w.broker, "g") != 1 {
				w.t.Error("the take has removed a member after the give-back")
			}
		})
	}
}

func TestUnsentLeaveGroupDelaysNoGiveBack(t *testing.T) {
	inWorld(t, "no connection", func(w *world) {
		m := w.runningAtBroker(true)
		w.failWith(func(req kmsg.Request) error {
			if req.Key() != kmsg.LeaveGroup.Int16() {
				return nil
			}
			w.failWith(nil)
			return cluster.NotSent{Cause: errDown}
		})
		w.expect(take, "moved")
		do[any](w.kcoord, group.Leave{LeaveGroupRequest: &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}}})
		began := time.Now()
		w.expect(giveBack, "moved")
		if took := time.Since(began); took > 10*time.Second {
			w.t.Errorf("the give-back has waited %s", took)
		}
	})
}

func TestTakeChecksReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.must(outsider("g").commit(w.broker, 1))
		w.kcoord.Close()
		w.kcoord = w.open(coordinator.Options{
			Backend: w.disk, Cluster: func() (cluster.Sender, func()) { return w, func() {} },
			CheckOffsetsReplicas: func() error { return errors.New("no sidecar") },
		})
		var last coordinator.MoveReport
		err := w.kcoord.Move(t.Context(), []string{"g"}, take, func(r coordinator.MoveReport) { last = r })
		if err != nil || last.Status != coordinator.MoveRefused || last.Detail != "no sidecar" || w.kcoord.HasGroup("g") {
			t.Errorf("got %+v, %v", last, err)
		}
	})
}

func TestTakeOfALargeGroup(t *testing.T) {
	const size = 5 << 20
	for name, rebalance := range map[string]func(n *coordinator.Node, id string) (_ string, code int16){
		"classic": func(n *coordinator.Node, id string) (string, int16) {
			req := member{group: "g", id: id}.joinRequest()
			req.Protocols[0].Metadata = make([]byte, size)
			joined := do[*kmsg.JoinGroupResponse](n, req)
			sync := &kmsg.SyncGroupRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation}
			return joined.MemberID, do[*kmsg.SyncGroupResponse](n, group.Sync{SyncGroupRequest: sync}).ErrorCode
		},
		"consumer": func(n *coordinator.Node, id string) (string, int16) {
			req := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
			for i := range 200 {
				req.SubscribedTopicNames = append(req.SubscribedTopicNames, fmt.Sprint(id, i, strings.Repeat("t", size/200)))
			}
			return "m", do[*group.ConsumerReply](n, group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: req}).ErrorCode
		},
	} {
		inWorld(t, name, func(w *world) {
			w.config.MaxBatchBytes = 2 * size
			w.broker.Configure(w.config)
			id, code := rebalance(w.broker, "")
			w.must(kerr.ErrorForCode(code))
			w.owner("g", id)
			w.expect(take, "kcoord's limit is 1048588: make sure that max.message.bytes")
			w.kcoord.Configure(w.config)
			w.expect(take, "moved")
			_, code = rebalance(w.kcoord, id)
			w.must(kerr.ErrorForCode(code))
		})
	}
}
