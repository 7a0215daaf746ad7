package admin

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/accidents"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// tickingLogs replaces the broker. Partition 0 of each topic gets a record at each second.
type tickingLogs struct {
	lags.Brokers
	began time.Time
}

func (l tickingLogs) end() int64 { return int64(time.Since(l.began) / time.Second) }

func (l tickingLogs) Ranges(_ context.Context, topics []string) (lag.Ranges, error) {
	ranges := lag.Ranges{}
	for _, topic := range topics {
		ranges[topic] = map[int32]lag.Range{0: {End: l.end()}}
	}
	return ranges, nil
}

func (l tickingLogs) Search(_ context.Context, times map[timeline.Partition]int64) map[timeline.Partition]timeline.Record {
	found := map[timeline.Partition]timeline.Record{}
	for p, at := range times {
		found[p] = timeline.Record{Offset: -1}
		if offset := max((at-l.began.UnixMilli()+999)/1000, 0); offset < l.end() {
			found[p] = timeline.Record{Offset: offset, Timestamp: l.began.UnixMilli() + offset*1000}
		}
	}
	return found
}

func (tickingLogs) Read(context.Context, map[timeline.Partition]timeline.Span) map[timeline.Partition]timeline.Chunk {
	return nil
}

func (tickingLogs) StableOffsets(context.Context, map[entity.TopicPartition]int64) (map[entity.TopicPartition]int64, error) {
	return nil, nil
}

func (tickingLogs) RecordRetention(context.Context, []string) map[string]lag.Setting { return nil }

func (tickingLogs) Bootstrap(context.Context) string { return "kafka:9092" }

// newLagService returns a service that has computed nothing yet.
func (l tickingLogs) newLagService(n *coordinator.Node) *lagService {
	logs := &lags.Logs{Brokers: l, HasAges: func() bool { return true }, AllAges: &timeline.Finder{Brokers: l}, PastAges: &timeline.Finder{Brokers: l}}
	logs.Accidents = accidents.New(l)
	return &lagService{lags: &lags.Service{Inspector: inspect.Of(n), Logs: logs, Cache: &lag.Cache{}}}
}

// withFakeTime runs a test with a real node and its service Lags.
func withFakeTime(t *testing.T, test func(*harness, *lagService)) {
	synctest.Test(t, func(t *testing.T) {
		w := &harness{reflectionClient: &reflectionClient{t: t}, node: openNode(t)}
		test(w, tickingLogs{began: time.Now()}.newLagService(w.node))
	})
}

func TestSurveyFindsProblems(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lagService) {
		w.commit("abandoned", 0, 0)
		members := map[string]string{"new": w.joinWith("new", kmsg.ConsumerMemberAssignmentTopic{Topic: "clicks", Partitions: []int32{0}})}
		for _, id := range []string{"current", "slow", "stuck", "split"} {
			members[id] = w.join(id)
		}
		var resp *adminpb.SurveyGroupsResponse
		for second := int64(10); second <= 150; second += 10 {
			<-time.After(10 * time.Second)
			for id, member := range members {
				ask[any](w.t, w.node, group.Heartbeat{HeartbeatRequest: &kmsg.HeartbeatRequest{Group: id, MemberID: member, Generation: 1}})
			}
			for id, offset := range map[string]int64{"current": second, "slow": second / 2, "stuck": 5, "split": second} {
				ask[any](w.t, w.node, group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
					Group: id, MemberID: members[id], Generation: 1, RetentionTimeMillis: -1,
					Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}},
				}})
			}
			if second == 110 { // the first member does not join again
				go inspect.AskGroup[any](w.t.Context(), w.node, group.Join{JoinGroupRequest: joinRequest("split")})
			}
			var err error
			if resp, err = s.SurveyGroups(w.t.Context(), &adminpb.SurveyGroupsRequest{Topics: []string{"orders", "clicks", "other"}}); err != nil {
				w.t.Fatal(err)
			}
		}
		var got []string
		for _, found := range []*adminpb.GroupFindings{resp.Stalled, resp.Growing, resp.Rebalancing, resp.Readers["orders"], resp.Readers["clicks"], resp.Readers["other"], resp.Unknown} {
			text := fmt.Sprint(found.GetCount())
			for _, f := range found.GetWorst() {
				text += " " + f.Group.Group
				if f.SinceMs != nil {
					text += fmt.Sprint(" for ", time.Since(time.UnixMilli(f.GetSinceMs())))
				}
			}
			got = append(got, text)
		}
		if want := "1 stuck for 2m20s, 1 slow, 1 split for 40s, 3 new slow stuck, 1 new, 0, 1 new"; strings.Join(got, ", ") != want {
			w.t.Errorf("%s, not %s", strings.Join(got, ", "), want)
		}
	})
}

// findingsOf returns the findings of all groups, as a server without an earlier computation gives them.
func findingsOf(w *harness, s *lagService) string {
	resp, err := s.lags.Logs.Brokers.(tickingLogs).newLagService(w.node).SurveyGroups(w.t.Context(), &adminpb.SurveyGroupsRequest{})
	if err != nil {
		w.t.Fatal(err)
	}
	var lines []string
	for _, g := range resp.Attention.Worst {
		for _, f := range g.Group.Findings {
			since := time.UnixMilli(cmp.Or(f.GetSinceMs(), time.Now().UnixMilli()))
			lines = append(lines, fmt.Sprintf("%v: %s %s %s", time.Since(since).Truncate(time.Minute), g.Group.Group, f.Text, f.Command))
		}
	}
	return strings.Join(lines, "\n")
}

func (w *harness) commitAsMember(id, member string, offset int64) {
	generation := ask[group.Observed](w.t, w.node, group.Observe{Group: id}).Generation
	ask[any](w.t, w.node, group.Heartbeat{HeartbeatRequest: &kmsg.HeartbeatRequest{Group: id, MemberID: member, Generation: generation}})
	ask[any](w.t, w.node, group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
		Group: id, MemberID: member, Generation: generation, RetentionTimeMillis: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}},
	}})
}

// TestFindingsAtFirstSight has no reader before the end, so all times come from commits, records and the history.
func TestFindingsAtFirstSight(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lagService) {
		members := map[string]string{}
		for _, id := range []string{"healthy", "slow", "stuck", "left", "wrong one"} {
			members[id] = w.join(id)
		}
		for second := int64(10); second <= 490; second += 10 {
			<-time.After(10 * time.Second)
			for id, offset := range map[string]int64{"healthy": second - 1, "slow": second / 2, "stuck": 5, "left": second, "wrong one": second} {
				if members[id] != "" {
					w.commitAsMember(id, members[id], offset)
				}
			}
			w.commit("assigns", 0, second-1)
			switch {
			case second == 360:
				w.leave("left", members["left"])
				members["left"] = ""
			case second == 470:
				w.leave("wrong one", members["wrong one"])
				members["wrong one"] = ""
				<-time.After(time.Second)
				w.commit("wrong one", 0, 0)
			case second >= 440:
				w.leave("flaps", w.join("flaps"))
			}
		}
		want := `7m0s: stuck is stuck at offset 5 of orders-0, with a lag of 486 records. The partition belongs to client "c" at /10.0.0.7. If the consumer works but commits rarely, skip nothing, and give the group more time in the setting lag.rules. The next command shows the first record that waits. kafka-console-consumer.sh --bootstrap-server kafka:9092 --topic orders --partition 0 --offset 5 --max-messages 1
2m0s: left has no members, and is 131 records and 2 minutes behind. kcoord groups history left
0s: wrong one was reset. Its offsets went back by 470 records. kcoord offsets undo 'wrong one'
0s: flaps has rebalanced 10 times in 51 seconds, and client "c" at /10.0.0.7 has caused 10 of these rebalances. The latest cause: a member left. kcoord groups history flaps
0s: slow could not be judged: it is 4 minutes behind, and kcoord has not seen yet whether it catches up. kcoord groups describe slow`
		if got := findingsOf(w, s); got != want {
			w.t.Errorf("%s\nand not\n%s", got, want)
		}
		member := w.join("wrong one")
		for offset := int64(40); offset <= 480; offset += 40 { // it reads the records again
			<-time.After(time.Second)
			w.commitAsMember("wrong one", member, offset)
		}
		if got := findingsOf(w, s); !strings.Contains(got, "470 records. kcoord offsets history") {
			w.t.Errorf("nothing is left to undo:\n%s", got)
		}
	})
}

func TestStuckBehindPendingOffsets(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lagService) {
		member, producer := w.join("g"), w.initTxn("pay-1")
		w.commitAsMember("g", member, 0)
		w.write("pay-1", producer, 0)
		ask[any](w.t, w.node, group.TxnCommit{HasMember: true, TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
			Version: 3, TransactionalID: "pay-1", ProducerID: int64(producer.ID), Group: "g", MemberID: member, Generation: 1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 3}}}},
		}})
		for range 3 {
			<-time.After(30 * time.Second)
			ask[any](w.t, w.node, group.Heartbeat{HeartbeatRequest: &kmsg.HeartbeatRequest{Group: "g", MemberID: member, Generation: 1}})
		}
		if got := findingsOf(w, s); !strings.HasSuffix(got, `pending in the open transaction "pay-1". kcoord txns describe pay-1`) {
			w.t.Error(got)
		}
	})
}

// TestLagOverTime follows a group that stays 5 records behind, stops for ten minutes, and is reset.
func TestLagOverTime(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lagService) {
		began := time.Now()
		for second := int64(5); second < 600; second += 10 {
			<-time.After(time.Until(began.Add(time.Duration(second) * time.Second)))
			w.commit("g", 0, second)
		}
		<-time.After(605 * time.Second)
		w.commit("g", 0, 0)
		<-time.After(100 * time.Second)
		resp, err := s.ListGroupLag(w.t.Context(), &adminpb.ListGroupLagRequest{Group: "g"})
		if err != nil || resp.EndsUnknown != "" {
			w.t.Fatal(resp, err)
		}
		var phases [3]int
		for _, p := range resp.Points {
			second := float64(p.AtMs-began.UnixMilli()) / 1000
			phase, want := 0, 5.0
			if second >= 1200 {
				phase, want = 2, second
			} else if second > 600 {
				phase, want = 1, second-595
			}
			phases[phase]++
			if max(float64(p.GetLag())-want, want-float64(p.GetLag()), p.GetLagSeconds()-want, want-p.GetLagSeconds()) > 1 {
				w.t.Errorf("after %.0f s: %v, not %.0f", second, p, want)
			}
		}
		if min(phases[0], phases[1], phases[2]) < 5 {
			w.t.Errorf("the phases have %v points", phases)
		}
	})
}

// purgedLogs lets a consumer commit and delete all records just before each answer.
type purgedLogs struct {
	tickingLogs
	commit func(offset int64)
}

func (l purgedLogs) Ranges(context.Context, []string) (lag.Ranges, error) {
	l.commit(l.end())
	return lag.Ranges{"orders": {0: {Start: l.end(), End: l.end()}}}, nil
}

func TestPurgedRecordsAreNotLost(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lagService) {
		logs := s.lags.Logs
		logs.Brokers = purgedLogs{logs.Brokers.(tickingLogs), func(offset int64) { w.commit("purges", 0, offset) }}
		w.commit("purges", 0, 0)
		w.commit("sleeps", 0, 0)
		<-time.After(10 * time.Second)
		lost := map[string]int64{}
		snapshot := s.lags.Cache.Fresh(w.t.Context(), lags.Source(w.node, logs))
		for g := range snapshot.Groups() {
			lost[g.ID] = g.Lost()
		}
		if lost["purges"] != 0 || lost["sleeps"] != 10 || !snapshot.IsComplete() {
			w.t.Errorf("lost: %v; complete: %t", lost, snapshot.IsComplete())
		}
	})
}
