package lags

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// A consumer asks for stable offsets when it gets its partitions. It reads nothing while a transaction has a pending offset for one of them.

// maxPolledPending limits the number of groups whose pending offsets kcoord requests from the broker in one computation of the
// lag. These requests are needed for the groups that kcoord watches by polling. Unlike the records in __consumer_offsets, a poll
// does not show transactions.
const maxPolledPending = 50

// silentGroup is a group that has members, but commits nothing in at least one partition. A pending offset may be the cause.
type silentGroup struct {
	id         string
	isAtBroker bool
	standing   entity.TopicPartition // a lagging partition whose committed offset does not move; zero if the problem is a partition without any offset
	pending    []entity.Pending      // the offsets that open transactions have committed for the group
}

func silentGroupOf(g *lag.Group) (_ silentGroup, isSilent bool) {
	if g.Members == 0 {
		return silentGroup{}, false
	}
	s := silentGroup{id: g.ID, isAtBroker: g.IsAtBroker}
	if p := g.Slowest(); g.IsLate() && g.At().Sub(p.Committed) >= diagnosis.Late {
		s.standing = entity.PartitionOf(p.Topic, p.Number)
		return s, true
	}
	return s, g.Uncommitted > 0
}

// pendingBlockers returns the transactions whose pending offsets block some groups. After an error, some transactions are missing
// or lack their transactional id.
func (s nodeSource) pendingBlockers(ctx context.Context, groups []silentGroup) map[string]*diagnosis.Blocker {
	f := blockerFinder{inspect.Of(s.node), s.logs}
	var polled []*silentGroup
	for i := range groups {
		g := &groups[i]
		if !g.isAtBroker {
			_ = s.node.ScanSomeGroups(int(coordinator.ShardOf(g.id, s.Shards())), []string{g.id}, func(found group.Scanned) { g.pending = found.Pending })
		} else if pending, isPolled := s.node.Watcher().Pending(g.id); !isPolled {
			g.pending = pending
		} else if g.standing.Topic != "" && len(polled) < maxPolledPending {
			polled = append(polled, g)
		}
	}
	if len(polled) > 0 {
		f.pollPending(ctx, s.node.Cluster(), polled)
	}
	txns := f.txnsOf(ctx, groups)
	blockers := map[string]*diagnosis.Blocker{}
	for _, g := range groups {
		for _, p := range g.pending {
			b := &diagnosis.Blocker{ProducerID: -1}
			if p.ProducerID >= 0 {
				b = &txns[p.ProducerID].Blocker
			}
			if blocks(b, p.Partition == g.standing) {
				blockers[g.id] = b
				break
			}
		}
	}
	return blockers
}

// blocks reports whether a transaction with a pending offset explains why a group commits nothing. The transaction must either
// have a pending offset for the stalled partition, or have been open for at least diagnosis.Late. Without these conditions, the
// short transactions in which healthy members commit their offsets would be blamed too.
func blocks(b *diagnosis.Blocker, hasStandingPartition bool) bool {
	isLong := !b.Started.IsZero() && time.Since(b.Started) >= diagnosis.Late
	return hasStandingPartition || isLong
}

// txnsOf returns the transactions that have pending offsets in the groups, by producer id. It skips offsets whose producer is
// unknown.
func (f blockerFinder) txnsOf(ctx context.Context, groups []silentGroup) map[int64]*Blocking {
	txns := map[int64]*Blocking{}
	for _, g := range groups {
		for _, p := range g.pending {
			if p.ProducerID >= 0 && txns[p.ProducerID] == nil {
				txns[p.ProducerID] = &Blocking{Blocker: diagnosis.Blocker{ProducerID: p.ProducerID}}
			}
		}
	}
	own, _ := f.ownTxns(ctx, slices.Collect(maps.Keys(txns)))
	for id, b := range txns {
		b.TransactionalID, b.Started, b.Obstacle = own[id].TransactionalID, own[id].Started, own[id].Obstacle
	}
	_ = f.nameAtBroker(ctx, slices.Collect(maps.Values(txns)))
	return txns
}

// pollPending asks the coordinators for the pending offsets of some groups.
func (f blockerFinder) pollPending(ctx context.Context, b cluster.Brokers, groups []*silentGroup) {
	var producers []int64
	isAsked := false
	for _, g := range groups {
		partitions, _ := cluster.PendingPartitions(ctx, cluster.CoordinatorOf(b, entity.Name{Kind: entity.Group, ID: g.id}), g.id)
		if !slices.Contains(partitions, g.standing) {
			continue
		}
		if !isAsked {
			producers, isAsked = f.producersOfOffsets(ctx, b), true
		}
		g.pending = []entity.Pending{{Partition: g.standing, ProducerID: -1}}
		if len(producers) > 0 {
			g.pending[0].ProducerID = producers[entity.Partition(g.id, len(producers))]
		}
	}
}

// producersOfOffsets returns one producer id for each partition of __consumer_offsets. If exactly one long-running transaction
// includes the partition, the id is that transaction's producer. Otherwise it is -1. producersOfOffsets returns nil after a
// failure.
func (f blockerFinder) producersOfOffsets(ctx context.Context, b cluster.Brokers) (producers []int64) {
	topic, _, err := cluster.New(b).Topic(ctx, txn.OffsetsTopic)
	if err != nil {
		return nil
	}
	listed, err := f.inspector.TxnsAtBroker(ctx, txn.List{States: []string{"Ongoing"}, LongerThan: -1}, nil)
	if err != nil || len(listed) == 0 {
		return nil
	}
	open, err := f.brokers.DescribeTxns(ctx, inspect.OpenIDs(listed)...)
	if err != nil {
		return nil
	}
	for partition := range int32(len(topic.Partitions)) {
		producers = append(producers, soleProducer(open, partition))
	}
	return producers
}

// soleProducer returns the producer id of the long-running transaction that includes the given partition of __consumer_offsets.
// It returns -1 unless there is exactly one such transaction. The partition stands in for the group, because the broker does not
// report the groups of a transaction.
func soleProducer(open kadm.DescribedTransactions, partition int32) int64 {
	var found []int64
	for _, t := range open {
		if t.Topics.Lookup(txn.OffsetsTopic, partition) && time.Since(time.UnixMilli(t.StartTimestamp)) >= longOpen {
			found = append(found, t.ProducerID)
		}
	}
	if len(found) != 1 {
		return -1
	}
	return found[0]
}
