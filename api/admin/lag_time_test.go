package admin

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/lags"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/timeline"
)

// tickingLogs replaces the broker. Partition 0 of each topic gets a record at each second.
type tickingLogs struct {
	lagSource
	began time.Time
}

func (l tickingLogs) end() int64 { return int64(time.Since(l.began) / time.Second) }

func (l tickingLogs) Ranges(topics []string) (lag.Ranges, error) {
	ranges := lag.Ranges{}
	for _, topic := range topics {
		ranges[topic] = map[int32]lag.Range{0: {End: l.end()}}
	}
	return ranges, nil
}

func (l tickingLogs) Lines(queries []timeline.Query) []*timeline.Line {
	return (&timeline.Finder{Brokers: l}).Find(context.Background(), queries)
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

// Investigate reads only the history.
func (l tickingLogs) Investigate(s *lag.Snapshot, logs lag.Ranges, previous lag.Evidence) (e lag.Evidence) {
	e.Pasts, e.Failure = l.readPasts(context.Background(), s, logs, l.findSuspects(s).late, previous.Pasts)
	return e
}

type tickingBackend struct {
	lagsBackend
	logs tickingLogs
}

func (b tickingBackend) Lag(ctx context.Context, _ *coordinator.Node) *lag.Snapshot {
	return b.cache.Best(ctx, b.logs)
}

func (b tickingBackend) Ranges(_ context.Context, topics []string) (lag.Ranges, error) {
	return b.logs.Ranges(topics)
}

func (b tickingBackend) Lines(_ context.Context, queries []timeline.Query) []*timeline.Line {
	return b.logs.Lines(queries)
}

func (tickingBackend) HasAges() bool { return true }

func (tickingBackend) BrokerGroups(context.Context) *lags.BrokerList {
	return &lags.BrokerList{ListGroupsResponse: &adminpb.ListGroupsResponse{}}
}

// withFakeTime runs a test with a real node and its service Lags.
func withFakeTime(t *testing.T, test func(*harness, *lags.Server)) {
	synctest.Test(t, func(t *testing.T) {
		w := &harness{reflectionClient: &reflectionClient{t: t}, node: openNode(t)}
		s := newLags(Options{Coordinator: w.node}, &lag.Cache{})
		s.Backend = tickingBackend{s.Backend.(lagsBackend), tickingLogs{lagSource{node: w.node}, time.Now()}}
		test(w, s)
	})
}

func TestSurveyFindsProblems(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lags.Server) {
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
				go askGroup[any](w.t.Context(), w.node, group.Join{JoinGroupRequest: joinRequest("split")})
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
				if text += " " + f.Group.Group; f.SinceMs != nil {
					text += fmt.Sprint(" for ", time.Since(time.UnixMilli(f.GetSinceMs())))
				}
			}
			got = append(got, text)
		}
		if want := "1 stuck for 2m20s, 1 slow, 1 split for 40s, 2 slow stuck, 1 new, 0, 1 new"; strings.Join(got, ", ") != want {
			w.t.Errorf("%s, not %s", strings.Join(got, ", "), want)
		}
	})
}

// TestLagOverTime follows a group that stays 5 records behind, stops for ten minutes, and is reset.
func TestLagOverTime(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lags.Server) {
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
			if phases[phase]++; max(float64(p.GetLag())-want, want-float64(p.GetLag()), p.GetLagSeconds()-want, want-p.GetLagSeconds()) > 1 {
				w.t.Errorf("after %.0f s: %v, not %.0f", second, p, want)
			}
		}
		if min(phases[0], phases[1], phases[2]) < 5 {
			w.t.Errorf("the phases have %v points", phases)
		}
	})
}
