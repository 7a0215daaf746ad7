package lags

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// BrokerList has the broker's groups.
type BrokerList struct {
	inspect.BrokerGroups
	// Unwatched holds the lag of the groups that the watcher does not know. They are all in the snapshot's shard 0. Unwatched is
	// nil if there are no such groups.
	Unwatched *lag.Snapshot

	shares []*inspect.Group // the share groups; set only in the list that the type shareGroups caches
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
	return &BrokerList{BrokerGroups: groups, Unwatched: s.Logs.snapshotOf(ctx, unwatched, s.Cache.Rules(), s.Inspector.ReadAgain)}
}

// readAgain asks the broker for the current state of some groups, like inspect.Inspector.ReadAgain.
type readAgain func(context.Context, []*inspect.Group) ([]*inspect.Group, error)

// snapshotOf computes the lag of some of the broker's groups once. It returns nil if there are none.
func (l *Logs) snapshotOf(ctx context.Context, unwatched []*inspect.Group, rules lag.Rules, again readAgain) *lag.Snapshot {
	if len(unwatched) == 0 {
		return nil
	}
	return lag.Compute(unwatchedSource{ctx, l, unwatched, again}, rules, l.HasAges())
}

// unwatchedSource is a lag.Source for groups that were just read from the broker. It serves one call, so it keeps that call's context.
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
	s := lag.Scanned{ID: g.ID, IsAtBroker: true, Offsets: offsetsOf(g), Readers: g.Readers(), IsShare: g.IsShareGroup(), ShareLags: g.ShareLags}
	if g.HidesMembers() {
		s.Readers = []entity.Member{{MayReadAny: true}}
	}
	s.Members = len(s.Readers)
	if g.ShareProblem != nil {
		s.Unjudged = g.ShareProblem.Error()
	}
	return s
}

// Reread implements lag.Source.
func (s unwatchedSource) Reread(_ time.Time, suspects []lag.Suspect, visit func(lag.Scanned)) error {
	return s.again.visit(s.ctx, s.groups, suspects, visit)
}

// visit reads some groups from the broker again: the groups in the argument among that are also listed in suspects. It passes
// each group that it could read to the callback visit.
func (read readAgain) visit(ctx context.Context, among []*inspect.Group, suspects []lag.Suspect, visit func(lag.Scanned)) error {
	isSuspect := make(map[string]bool, len(suspects))
	for _, g := range suspects {
		isSuspect[g.ID] = true
	}
	groups, err := read(ctx, slices.DeleteFunc(slices.Clone(among), func(g *inspect.Group) bool { return !isSuspect[g.ID] }))
	for _, g := range groups {
		if g.ShareProblem == nil {
			visit(scannedAtBroker(g))
		}
		err = cmp.Or(err, g.ShareProblem)
	}
	return err
}

func (s unwatchedSource) Ranges(topics []string) (lag.Ranges, error) {
	return s.logs.Ranges(s.ctx, topics)
}

func (s unwatchedSource) Lines(queries []timeline.Query) []*timeline.Line {
	return s.logs.findSome(s.ctx, queries)
}
