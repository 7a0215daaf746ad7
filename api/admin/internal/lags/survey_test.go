package lags

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/group"
)

func TestTop(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ids := rapid.SliceOfDistinct(rapid.String(), rapid.ID).Draw(t, "ids")
		first := top{size: rapid.IntRange(1, 5).Draw(t, "size"), order: byName}
		for _, id := range ids {
			first.add(&row{Listed: group.Listed{ID: id}})
		}
		slices.Sort(ids)
		if !slices.EqualFunc(first.sorted(), ids[:min(len(ids), first.size)], func(r *row, id string) bool { return r.ID == id }) || int(first.count) != len(ids) {
			t.Fatalf("%d rows: %v", first.count, first.rows)
		}
	})
}

// slowBroker needs a second for a list. The list has as many groups as there were calls.
type slowBroker struct {
	Backend
	calls atomic.Int32
}

func (b *slowBroker) BrokerGroups(context.Context) *BrokerList {
	time.Sleep(time.Second)
	return &BrokerList{ListGroupsResponse: &adminpb.ListGroupsResponse{BrokerGroups: make([]*adminpb.ListedGroup, b.calls.Add(1))}}
}

func TestSlowBrokerDelaysNoSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list, broker := &brokerGroups{}, &slowBroker{}
		for i, step := range []struct {
			pause time.Duration
			want  int
		}{{0, 0}, {0, 0}, {time.Second, 1}, {10 * time.Second, 1}, {20 * time.Second, 1}, {2 * time.Second, 2}, {time.Hour, 0}, {time.Second, 3}} {
			time.Sleep(step.pause)
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			if got := len(cmp.Or(list.get(ctx, broker), &BrokerList{}).GetBrokerGroups()); got != step.want {
				t.Errorf("step %d has list %d, not %d", i, got, step.want)
			}
			cancel()
		}
	})
}
