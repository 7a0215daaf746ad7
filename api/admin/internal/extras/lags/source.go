package lags

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/panics"
)

// Source returns the source for computing the lag of kcoord's own groups, and of the broker's groups that kcoord watches.
func Source(n *coordinator.Node, logs *Logs) lag.Source { return nodeSource{n, logs} }

// nodeSource reads the groups of one node. It is a lag.Source and a lag.Investigator.
type nodeSource struct {
	node *coordinator.Node
	logs *Logs
}

// These timeouts and inspect.SyncPatience add up to less than the time that a metrics scrape waits. So if one broker hangs, the
// scrape still gets the lag of the partitions on the other brokers.
const (
	rangesTimeout = 3600 * time.Millisecond
	agesTimeout   = 800 * time.Millisecond // the searches continue in the background
	// A step of a lag computation that has no timeout above may use the rest of computeTimeout. It gets at least minStepTimeout
	// and at most maxStepTimeout.
	minStepTimeout, maxStepTimeout = 100 * time.Millisecond, 2 * time.Second
	computeTimeout                 = 4800 * time.Millisecond
)

// stepContext returns a context with the timeout for one step of a computation. The argument began is the start of the whole
// computation.
func stepContext(began time.Time) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), min(max(computeTimeout-time.Since(began), minStepTimeout), maxStepTimeout))
}

func (s nodeSource) Shards() int { return int(s.node.Partitions()) }

func (s nodeSource) Ranges(topics []string) (lag.Ranges, error) {
	ctx, cancel := context.WithTimeout(context.Background(), rangesTimeout)
	defer cancel()
	return s.logs.Ranges(ctx, topics)
}

func (s nodeSource) Lines(queries []timeline.Query) []*timeline.Line {
	ctx, cancel := context.WithTimeout(context.Background(), agesTimeout)
	defer cancel()
	return s.logs.AllAges.Find(ctx, queries)
}

// Prepare waits briefly until the watcher has read the broker's latest commits, and until the broker has listed its share groups.
// If the watcher is still behind after that, Scan uses the watcher's older offsets. Scan returns an error once these are too old.
func (s nodeSource) Prepare() {
	if inspect.IsWatching(s.node) {
		ctx, cancel := context.WithTimeout(context.Background(), inspect.SyncPatience)
		defer cancel()
		var listing sync.WaitGroup
		listing.Go(func() { s.logs.shares.refresh(ctx, s.node.Cluster()) })
		_ = s.node.Watcher().SyncAll(ctx)
		listing.Wait()
	}
}

// Scan visits the groups of one shard: first kcoord's groups, and then the broker's. A group that changes its owner during the
// scan may be visited twice. In that case the broker has the group's complete offsets, so the broker's version must come last.
func (s nodeSource) Scan(shard int, visit func(lag.Scanned)) error {
	var unreadable, panicked, watchErr error
	err := s.node.ScanGroups(shard, func(g group.Scanned) {
		if g.IsUnreadable {
			unreadable = fmt.Errorf("group %q has an unreadable record", g.ID)
		} else if panicked == nil {
			panicked = panics.Catch(func() { visit(scanned(g)) })
		}
	})
	if inspect.IsWatching(s.node) && panicked == nil {
		watchErr = s.node.Watcher().Scan(shard, visit)
		shares, _ := s.logs.shares.all() // Investigate reports the error
		for _, g := range shares {
			if int(coordinator.ShardOf(g.ID, s.Shards())) == shard && !s.node.HasGroup(g.ID) {
				visit(scannedAtBroker(g))
			}
		}
	}
	return cmp.Or(panicked, err, unreadable, lag.NewBrokerError(watchErr))
}

// scanned converts one of kcoord's own groups to the type from which package lag computes the lag.
func scanned(g group.Scanned) lag.Scanned {
	s := lag.Scanned{ID: g.ID, Rebalanced: g.Emptied, Offsets: g.Offsets}
	var first, last int64
	for _, o := range g.Offsets {
		first, last = min(cmp.Or(first, o.Committed), o.Committed), max(last, o.Committed)
	}
	s.Committed, s.RetainedSince = time.UnixMilli(last), time.UnixMilli(max(first, g.Emptied.UnixMilli()))
	if g.Members == nil {
		return s
	}
	r := g.Members.Rebalance
	s.Members, s.Rebalanced = max(len(g.Members.Members), 1), r.Ended
	s.State = g.Members.State
	s.Readers = inspect.OwnGroup(*g.Members).Readers()
	if r.Running() {
		s.Rebalanced, s.RebalancingSince = r.Began, r.Began
	}
	return s
}
