package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/lag"
)

// LagSource returns the source from which the lag of a node's groups is computed.
func LagSource(n *coordinator.Node, b *Broker) lag.Source { return lagSource{n, b} }

type lagSource struct {
	node   *coordinator.Node
	broker *Broker
}

// rangesTimeout is shorter than the wait of a scrape, so that it gets the lag of the other brokers if one hangs.
const rangesTimeout = 4 * time.Second

func (s lagSource) Shards() int { return int(s.node.Partitions()) }

func (s lagSource) Ranges(topics []string) (lag.Ranges, error) {
	ctx, cancel := context.WithTimeout(context.Background(), rangesTimeout)
	defer cancel()
	return s.broker.logRanges(ctx, topics)
}

func (s lagSource) Scan(shard int, visit func(string, []lag.Offset)) error {
	var unreadable error
	err := s.node.ScanGroups(shard, func(g group.Scanned) {
		if g.IsUnreadable {
			unreadable = fmt.Errorf("group %q has an unreadable record", g.ID)
			return
		}
		if g.Members == nil {
			visit(g.ID, slices.DeleteFunc(g.Offsets, isNegative))
		} else {
			visit(g.ID, withUncommitted(g.Offsets, described(*g.Members).Members))
		}
	})
	return cmp.Or(err, unreadable)
}

// isNegative reports whether a client has committed a negative offset, which has no lag.
func isNegative(o lag.Offset) bool { return o.Offset < 0 }

// withUncommitted adds the partitions that are assigned to members but have no committed offset.
func withUncommitted(offsets []lag.Offset, members []*adminpb.Member) []lag.Offset {
	seen := make(map[topicPartition]bool, len(offsets))
	for _, o := range offsets {
		seen[topicPartition{o.Topic, o.Partition}] = true
	}
	offsets = slices.DeleteFunc(offsets, isNegative)
	for _, p := range assignedExcept(members, seen) {
		offsets = append(offsets, lag.Offset{Topic: p.topic, Partition: p.partition, Offset: lag.Uncommitted})
	}
	return offsets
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
