package lags

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/panics"
)

// oldBrokerPause is the time between two requests for share groups to brokers that do not support them. Such brokers answer with
// all their groups.
const oldBrokerPause = 10 * time.Minute

// shareGroups caches the broker's share groups, so that the lag of all groups can include them. The watcher does not see share
// groups, because their progress is not in __consumer_offsets.
type shareGroups struct {
	lists       brokerGroups
	latest      atomic.Pointer[BrokerList] // the result of the latest refresh
	pausedUntil time.Time                  // the end of oldBrokerPause; it needs no lock, because one call of list runs at a time
}

// sharePatience is how long a computation of the lag waits for a new list of share groups. It waits only if the previous list had
// share groups, or if there is no list yet.
const sharePatience = time.Second

var errSharesPending = errors.New("the brokers have not listed their share groups yet")

// refresh updates the list of share groups. It reuses a cached list only if that list is empty. Otherwise it asks the brokers
// again, because the list also holds each group's lag, which would be stale.
func (s *shareGroups) refresh(ctx context.Context, b cluster.Brokers) {
	list := func() *BrokerList { return s.list(b) }
	patient, cancel := context.WithTimeout(context.WithoutCancel(ctx), sharePatience)
	defer cancel()
	var l *BrokerList
	err := panics.Catch(func() {
		l = s.lists.get(ctx, list)
		if l == nil || len(l.shares) > 0 {
			l = s.lists.getNew(patient, list)
		}
	})
	if l == nil || err != nil {
		l = &BrokerList{BrokerGroups: inspect.BrokerGroups{Err: cmp.Or(err, errSharesPending)}}
	}
	s.latest.Store(l)
}

func (s *shareGroups) list(b cluster.Brokers) *BrokerList {
	l := &BrokerList{}
	if time.Now().Before(s.pausedUntil) {
		return l
	}
	l.shares, l.Err = inspect.ShareGroups(context.Background(), b)
	if errors.Is(l.Err, cluster.ErrUnsupported) {
		s.pausedUntil, l.Err = time.Now().Add(oldBrokerPause), nil
	}
	return l
}

// all returns the result of the latest refresh. The error says why some groups may be missing.
func (s *shareGroups) all() ([]*inspect.Group, error) {
	if l := s.latest.Load(); l != nil {
		return l.shares, l.Err
	}
	return nil, nil
}
