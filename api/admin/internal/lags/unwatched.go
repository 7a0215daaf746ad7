package lags

import (
	"cmp"
	"context"
	"slices"
	"time"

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
	return &BrokerList{groups, s.Logs.snapshotOf(ctx, unwatched, s.Inspector.ReadAgain)}
}

type readAgain func(context.Context, []*inspect.Group) ([]*inspect.Group, error)

func (l *Logs) snapshotOf(ctx context.Context, unwatched []*inspect.Group, again readAgain) *lag.Snapshot {
	if len(unwatched) == 0 {
		return nil
	}
	return lag.Compute(unwatchedSource{ctx, l, unwatched, again}, l.HasAges())
}

// unwatchedSource is a lag.Source for one call.
type unwatchedSource struct {
	ctx    context.Context
	logs   *Logs
	groups []*inspect.Group
	again  readAgain
}

func (unwatchedSource) Shards() int { return 1 }

func (s unwatchedSource) Scan(_ int, visit func(lag.Scanned)) error {
	for _, g := range s.groups {
		visit(scannedAtBroker(g))
	}
	return nil
}

func scannedAtBroker(g *inspect.Group) lag.Scanned {
	return lag.Scanned{ID: g.ID, IsAtBroker: true, Members: len(g.Members), Offsets: offsetsOf(g), Readers: g.Readers()}
}

// Reread implements lag.Rereader.
func (s unwatchedSource) Reread(_ time.Time, suspects []lag.Suspect, visit func(lag.Scanned)) error {
	isSuspect := make(map[string]bool, len(suspects))
	for _, g := range suspects {
		isSuspect[g.ID] = true
	}
	groups, err := s.again(s.ctx, slices.DeleteFunc(slices.Clone(s.groups), func(g *inspect.Group) bool { return !isSuspect[g.ID] }))
	for _, g := range groups {
		visit(scannedAtBroker(g))
	}
	return err
}

func (s unwatchedSource) Ranges(topics []string) (lag.Ranges, error) {
	return s.logs.Ranges(s.ctx, topics)
}

func (s unwatchedSource) Lines(queries []timeline.Query) []*timeline.Line {
	return s.logs.findSome(s.ctx, queries)
}
