package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/lags"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/timeline"
	"github.com/kcoord/kcoord/internal/panics"
)

// LagSource returns the source from which the lag of a node's groups is computed.
func LagSource(n *coordinator.Node, b *Broker) lag.Source { return lagSource{n, b} }

type lagSource struct {
	node   *coordinator.Node
	broker *Broker
}

// Together, these limits are shorter than the wait of a scrape, so that it gets the lag of the other brokers if one hangs.
const (
	syncTimeout   = 300 * time.Millisecond
	rangesTimeout = 3600 * time.Millisecond
	agesTimeout   = 800 * time.Millisecond // the searches continue in the background
	// The evidence gets the rest of computeTimeout, within these limits.
	minEvidenceTimeout, maxEvidenceTimeout = 100 * time.Millisecond, 2 * time.Second
	computeTimeout                         = 4800 * time.Millisecond
)

func (s lagSource) Shards() int { return int(s.node.Partitions()) }

func (s lagSource) Ranges(topics []string) (lag.Ranges, error) {
	ctx, cancel := context.WithTimeout(context.Background(), rangesTimeout)
	defer cancel()
	return s.broker.logRanges(ctx, topics)
}

func (s lagSource) Lines(queries []timeline.Query) []*timeline.Line {
	ctx, cancel := context.WithTimeout(context.Background(), agesTimeout)
	defer cancel()
	return s.broker.allAges.Find(ctx, queries)
}

// isWatching is false while the broker cannot own groups.
func isWatching(n *coordinator.Node) bool {
	return n != nil && n.Watcher() != nil && n.CheckOwners() == nil
}

// Prepare waits briefly for the broker's latest commits. Scan reports a watcher that is further behind.
func (s lagSource) Prepare() {
	if isWatching(s.node) {
		ctx, cancel := context.WithTimeout(context.Background(), syncTimeout)
		defer cancel()
		_ = s.node.Watcher().SyncAll(ctx)
	}
}

// Scan visits the broker's groups last, because their offsets are complete if a group moves meanwhile.
func (s lagSource) Scan(shard int, visit func(lag.Scanned)) error {
	var unreadable, panicked, watchErr error
	err := s.node.ScanGroups(shard, func(g group.Scanned) {
		if g.IsUnreadable {
			unreadable = fmt.Errorf("group %q has an unreadable record", g.ID)
		} else if panicked == nil {
			panicked = panics.Catch(func() { visit(scanned(g)) })
		}
	})
	if isWatching(s.node) && panicked == nil {
		watchErr = s.node.Watcher().Scan(shard, visit)
	}
	return cmp.Or(panicked, err, unreadable, lag.NewBrokerError(watchErr))
}

// scanned converts a group of kcoord.
func scanned(g group.Scanned) lag.Scanned {
	s := lag.Scanned{ID: g.ID, Rebalanced: g.Emptied}
	var first, last int64
	for _, o := range g.Offsets {
		first, last = min(cmp.Or(first, o.Committed), o.Committed), max(last, o.Committed)
	}
	s.Committed, s.RetainedSince = time.UnixMilli(last), time.UnixMilli(max(first, g.Emptied.UnixMilli()))
	if g.Members == nil {
		s.Offsets = slices.DeleteFunc(g.Offsets, isNegative)
		return s
	}
	r := g.Members.Rebalance
	s.Members, s.Offsets, s.Rebalanced = max(len(g.Members.Members), 1), offsetsToRead(g.Offsets, *g.Members), r.Ended
	if r.Running() {
		s.Rebalanced, s.RebalancingSince = r.Began, r.Began
	}
	return s
}

// newLags returns the service Lags.
func newLags(o Options, cache *lag.Cache) *lags.Server {
	g := &groups{owners: o.CurrentNode, broker: o.Broker}
	return &lags.Server{Backend: lagsBackend{o, cache, g}}
}

// lagsBackend implements lags.Backend.
type lagsBackend struct {
	options Options
	cache   *lag.Cache
	groups  *groups
}

func (b lagsBackend) Node() (*coordinator.Node, error) {
	if n := b.options.node(); n != nil {
		return n, nil
	}
	return nil, status.Error(codes.Unavailable, "this server cannot scan its groups")
}

func (b lagsBackend) Overview(ctx context.Context, n *coordinator.Node, from, to int) ([]group.Response, error) {
	return await(ctx, func(reply func([]group.Response, error)) { n.SomeGroups(from, to, group.Overview{}, reply) })
}

func (b lagsBackend) Lag(ctx context.Context, n *coordinator.Node) *lag.Snapshot {
	return b.cache.Best(ctx, LagSource(n, b.options.Broker))
}

func (b lagsBackend) AddOwners(resp *adminpb.ListGroupsResponse) { b.groups.owners.addOwners(resp) }

func (b lagsBackend) BrokerGroups(ctx context.Context) *lags.BrokerList {
	req, resp := &adminpb.ListGroupsRequest{Broker: true, Lag: true}, &adminpb.ListGroupsResponse{}
	list := b.groups.addBrokerLag(ctx, resp, b.groups.owners.addBrokerGroups(ctx, req, nil, resp))
	if n := b.options.node(); isWatching(n) {
		list.Sampled = errorText(n.Watcher().Status().Sampled)
	}
	return list
}

func (b lagsBackend) Offsets(ctx context.Context, id string) ([]*adminpb.PartitionOffset, error) {
	offsets, err := committedOffsets(ctx, b.options.Coordinator, id, nil)
	if brokers := b.groups.owners.brokers(); isAtBroker(err) && brokers != nil && isWatching(b.options.node()) {
		_ = syncWatcher(ctx, b.options.node(), id, syncTimeout) // otherwise the chart lacks the latest events
		d := describeAtBroker(ctx, brokers, id, true)
		if d.AtBroker && d.ErrorCode != 0 {
			return nil, status.Errorf(codes.Unavailable, "the broker owns group %q, and %s", id, d.Error)
		}
		return append(d.Offsets, d.Uncommitted...), nil
	} else if isAtBroker(err) || isHidden(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	o, err := askGroup[group.Observed](ctx, b.options.Coordinator, group.Observe{Group: id})
	if err != nil {
		return nil, err
	}
	d := described(o)
	subscriptionOf(d, o.Members).mark(offsets)
	return append(offsets, uncommitted(d.Members, offsets)...), nil
}

func (b lagsBackend) Ranges(ctx context.Context, topics []string) (lag.Ranges, error) {
	return b.options.Broker.logRanges(ctx, topics)
}

func (b lagsBackend) Lines(ctx context.Context, queries []timeline.Query) []*timeline.Line {
	return b.options.Broker.pastAges.Find(ctx, queries)
}

func (b lagsBackend) HasAges() bool { return !b.options.Broker.SkipAges }

func (lagsBackend) Status(err error) error { return coordinatorStatus(err) }

// isNegative reports whether a client has committed a negative offset, which has no lag.
func isNegative(o lag.Offset) bool { return o.Offset < 0 }

// offsetsToRead marks the offsets of the topics that a group's members have left, and adds the assigned partitions
// that have no committed offset.
func offsetsToRead(offsets []lag.Offset, members group.Observed) []lag.Offset {
	offsets = slices.DeleteFunc(offsets, isNegative)
	d, seen := described(members), make(map[entity.TopicPartition]bool, len(offsets))
	subscribed := subscriptionOf(d, members.Members)
	for i, o := range offsets {
		seen[entity.PartitionOf(o.Topic, o.Partition)] = true
		if subscribed.hasLeft(o.Topic) {
			offsets[i].Offset = lag.Unsubscribed
		}
	}
	missing := assignedExcept(d.Members, seen)
	for _, p := range missing {
		offsets = append(offsets, lag.Offset{Topic: p.Topic, Partition: p.Number, Offset: lag.Uncommitted})
	}
	if len(missing) > 0 { // the offsets of a topic must be adjacent
		slices.SortStableFunc(offsets, func(a, b lag.Offset) int { return cmp.Compare(a.Topic, b.Topic) })
	}
	return offsets
}

// brokerOffsetsToRead is like offsetsToRead, for a group of the broker.
func brokerOffsetsToRead(g *cluster.Group) []*adminpb.PartitionOffset {
	if g.GroupType == "share" { // share groups do not commit offsets
		return nil
	}
	d, offsets := brokerDescription(g.Description), brokerOffsets(g)
	subscriptionAtBroker(d, g.Description).mark(offsets)
	return append(offsets, uncommitted(d.Members, offsets)...)
}

// AllLags returns the committed offsets of all groups with their lags. It leaves out groups that cannot be read, and
// lags that are unknown.
//
// Deprecated: It loads every group. Call ListGroups of the admin API instead.
func AllLags(ctx context.Context, c Coordinator, b *Broker) (map[string][]*adminpb.PartitionOffset, error) {
	shards, err := await(ctx, func(reply func([]group.Response, error)) { c.EachGroup(group.IDs{}, reply) })
	if err != nil {
		return nil, err
	}
	lags, all := map[string][]*adminpb.PartitionOffset{}, []*adminpb.PartitionOffset(nil)
	for _, s := range shards {
		for _, id := range s.([]string) {
			if offsets, err := committedOffsets(ctx, c, id, nil); ctx.Err() != nil {
				return nil, status.FromContextError(ctx.Err()).Err()
			} else if err == nil {
				lags[id], all = offsets, append(all, offsets...)
			}
		}
	}
	addLogRanges(ctx, b, all)
	return lags, nil
}
