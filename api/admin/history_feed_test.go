package admin

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/feed"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/extras/lag"
)

func (l tickingLogs) SharedRanges(ctx context.Context, topics []string) (lag.Ranges, error) {
	return l.Ranges(ctx, topics)
}

func TestEventsOfAllGroups(t *testing.T) {
	withFakeTime(t, func(w *harness, s *lagService) {
		h := &historyService{inspector: s.lags.Inspector, feed: &feed.Feed{Brokers: tickingLogs{began: time.Now()}}}
		// The calls that follow use what earlier ones have read, and must agree with the others.
		expect := func(limit int32, want string) {
			w.t.Helper()
			for _, follow := range []bool{false, true} {
				resp, err := h.ListEvents(w.t.Context(), &adminpb.ListEventsRequest{SinceMs: time.Now().Add(-3 * time.Minute).UnixMilli(), Limit: limit, Follow: follow})
				var got []string
				for _, e := range resp.GetEntries() {
					got = append(got, fmt.Sprintf("%s %s %d/%d", e.Event.Kind, e.Groups[0], e.EventCount, e.GroupCount))
				}
				if err != nil || strings.Join(got, ", ") != want || len(resp.Warnings) > 0 {
					w.t.Errorf("follow=%t: %q, not %s; %v %v", follow, got, want, resp.GetWarnings(), err)
				}
			}
		}
		reset := func(id string) {
			w.commit(id, 0, 9)
			ask[any](w.t, w.node, group.SetOffsets{Group: id, Changes: []group.OffsetChange{{Topic: "orders", Expected: 9, New: 1, LeaderEpoch: -1}}})
		}
		w.commit("quiet", 0, 1)
		w.commit("flaps", 0, 1)
		reset("billing")
		expect(0, "reset billing 1/1")

		<-time.After(100 * time.Second)
		for i := range 200 {
			reset(fmt.Sprintf("g%03d", i))
		}
		for range 10 {
			<-time.After(time.Second)
			w.leave("flaps", w.join("flaps"))
		}
		expect(0, "reset billing 1/1, reset g199 200/200, rebalanced flaps 20/1")

		<-time.After(100 * time.Second)
		w.join("a")
		w.join("b")
		expect(0, "reset g199 200/200, rebalanced flaps 20/1, rebalanced a 1/1, rebalanced b 1/1")
		expect(2, "reset g199 200/200, rebalanced b 1/1")

		<-time.After(10 * time.Minute)
		for _, run := range []string{"x", "y"} {
			<-time.After(20 * time.Second)
			for i := range 20 {
				reset(fmt.Sprintf("%s%02d", run, i))
			}
		}
		expect(0, "reset x19 20/20, reset y19 20/20")
	})
}
