package lags

import (
	"cmp"
	"context"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/timeline"
)

// BrokerList has the broker's groups.
type BrokerList struct {
	inspect.BrokerGroups
	// Unwatched has the lag of the groups that the watcher does not know, in one shard. It is nil if there are none.
	Unwatched *lag.Snapshot
}

// EndsUnknown says why the ends of some partitions of the unwatched groups are unknown, or is nil.
func (b *BrokerList) EndsUnknown() error {
	if b.Unwatched == nil {
		return nil
	}
	return cmp.Or(b.Unwatched.EndsUnknown, b.Unwatched.BrokerEndsUnknown)
}

// ListAtBroker lists the broker's groups.
func (s *Service) ListAtBroker(ctx context.Context, f inspect.GroupFilter, withLag bool) *BrokerList {
	groups, unwatched := s.Inspector.ListAtBroker(ctx, f, withLag)
	return &BrokerList{groups, s.Logs.snapshotOf(ctx, unwatched)}
}

func (l *Logs) snapshotOf(ctx context.Context, unwatched []*inspect.Group) *lag.Snapshot {
	if len(unwatched) == 0 {
		return nil
	}
	return lag.Compute(unwatchedSource{ctx, l, unwatched}, l.HasAges())
}

// unwatchedSource is a lag.Source for one call.
type unwatchedSource struct {
	ctx    context.Context
	logs   *Logs
	groups []*inspect.Group
}

func (unwatchedSource) Shards() int { return 1 }

func (s unwatchedSource) Scan(_ int, visit func(lag.Scanned)) error {
	for _, g := range s.groups {
		visit(lag.Scanned{ID: g.ID, IsAtBroker: true, Members: len(g.Members), Offsets: lag.Counted(offsetsOf(g), g.Readers())})
	}
	return nil
}

func (s unwatchedSource) Ranges(topics []string) (lag.Ranges, error) {
	return s.logs.Ranges(s.ctx, topics)
}

func (s unwatchedSource) Lines(queries []timeline.Query) []*timeline.Line {
	return s.logs.findSome(s.ctx, queries)
}
