package lags

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator/group"
)

func TestTop(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ids := rapid.SliceOfDistinct(rapid.String(), rapid.ID).Draw(t, "ids")
		first := Top{size: rapid.IntRange(1, 5).Draw(t, "size"), order: byName}
		for _, id := range ids {
			first.add(&Row{Listed: inspect.Listed{Listed: group.Listed{ID: id}}})
		}
		slices.Sort(ids)
		if !slices.EqualFunc(first.Sorted(), ids[:min(len(ids), first.size)], func(r *Row, id string) bool { return r.ID == id }) || int(first.Count) != len(ids) {
			t.Fatalf("%d rows: %v", first.Count, first.rows)
		}
	})
}

func TestSlowBrokerDelaysNoSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list brokerGroups
		var calls atomic.Int32
		broker := func() *BrokerList { // the list has as many groups as there were calls
			time.Sleep(time.Second)
			return &BrokerList{BrokerGroups: inspect.BrokerGroups{Groups: make([]group.Listed, calls.Add(1))}}
		}
		for i, step := range []struct {
			pause time.Duration
			want  int
		}{{0, 0}, {0, 0}, {time.Second, 1}, {10 * time.Second, 1}, {20 * time.Second, 1}, {2 * time.Second, 2}, {time.Hour, 0}, {time.Second, 3}} {
			time.Sleep(step.pause)
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			if got := len(cmp.Or(list.get(ctx, broker), &BrokerList{}).Groups); got != step.want {
				t.Errorf("step %d has list %d, not %d", i, got, step.want)
			}
			cancel()
		}
	})
}

func TestFailedListEndsWithTheOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list brokerGroups
		list.get(t.Context(), func() *BrokerList {
			time.Sleep(5 * time.Second)
			return &BrokerList{BrokerGroups: inspect.BrokerGroups{Err: errors.New("connection refused")}}
		})
		time.Sleep(2 * time.Second)
		if got := list.get(t.Context(), func() *BrokerList { return new(BrokerList) }); got.Err != nil {
			t.Errorf("the broker is back, but the list has the error %q", got.Err)
		}
	})
}
