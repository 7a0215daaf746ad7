package lags

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/cluster"
)

// oldBrokerPause is the time between two lists at brokers without share groups, which answer with all their groups.
const oldBrokerPause = 10 * time.Minute

// shareGroups has the broker's share groups for the lag of all groups. Their progress is not in __consumer_offsets, so the watcher lacks them.
type shareGroups struct {
	lists       brokerGroups
	latest      atomic.Pointer[BrokerList]
	pausedUntil time.Time // only list uses it, and one call of list runs at a time
}

// refresh waits for a recent list until ctx ends. The requests go on for the next computation.
func (s *shareGroups) refresh(ctx context.Context, b cluster.Brokers) {
	s.latest.Store(s.lists.get(ctx, func() *BrokerList { return s.list(b) }))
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
