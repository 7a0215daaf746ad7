package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/entity"
)

// read_committed consumers cannot read past the first open transaction of a partition.

// longOpen is the age from which a transaction is reported even for groups that have not read up to it yet. Most
// transactions are much shorter.
const longOpen = 10 * time.Second

// addBlocking adds to the description of each group the open transactions that its read_committed consumers wait for.
// It asks the brokers only about partitions in which a group lags.
func (g *groups) addBlocking(ctx context.Context, described []*adminpb.DescribedGroup) error {
	stable, failed := g.stableOffsets(ctx, described)
	if len(stable) == 0 {
		return failed
	}
	first, err := g.firstOpen(ctx, slices.Collect(maps.Keys(stable)))
	failed = cmp.Or(failed, err)
	known, err := g.openTransactions(ctx, first)
	if err != nil {
		return err
	}
	for _, d := range described {
		for _, o := range lagging(d) {
			p := entity.PartitionOf(o.Topic, o.Partition)
			producer, ok := first[p]
			if !ok || nextOffset(o) > stable[p] { // only read_uncommitted consumers get past the stable offset
				continue
			}
			x, since := known[producer.ProducerID], time.UnixMilli(producer.LastTimestamp)
			if contains(x.Topics, p) {
				since = x.Started
			} else {
				x = txn.Explanation{}
			}
			// The marker of an earlier transaction may be directly before the open transaction. Consumers do not read
			// markers, so the group's offset may be that of the marker.
			if nextOffset(o)+1 >= stable[p] || time.Since(since) > longOpen {
				addPartition(blockingEntry(d, producer.ProducerID, x), p)
			}
		}
	}
	return cmp.Or(failed, g.nameBrokersTxns(ctx, described))
}

// nameBrokersTxns finds the blocking transactions that the broker coordinates.
func (g *groups) nameBrokersTxns(ctx context.Context, described []*adminpb.DescribedGroup) error {
	unknown := map[int64][]*adminpb.BlockingTransaction{}
	for _, d := range described {
		for _, b := range d.Blocking {
			if b.TransactionalId == "" {
				unknown[b.ProducerId] = append(unknown[b.ProducerId], b)
			}
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	listed, err := g.owners.brokerTxns(ctx, &adminpb.ListTransactionsRequest{ProducerIds: slices.Collect(maps.Keys(unknown))}, nil, nil)
	for _, x := range listed {
		for _, b := range unknown[x.ProducerId] {
			if isOpen(x.State) {
				b.TransactionalId, b.AtBroker = x.TransactionalId, true
			}
		}
	}
	open, _ := g.broker.describeOpen(ctx, listed) // after an error, only the start is missing
	for _, x := range open {
		for _, b := range unknown[x.ProducerId] {
			b.StartedMs = x.StartedMs
		}
	}
	return err
}

// stableOffsets returns the first offset that read_committed consumers cannot read, for each partition in which a group
// lags and a transaction is open. The broker was asked for the ends of the partitions first, and then for their stable
// offsets. So if a stable offset is lower than the end, a transaction is open.
func (g *groups) stableOffsets(ctx context.Context, described []*adminpb.DescribedGroup) (map[entity.TopicPartition]int64, error) {
	ends, topics := map[entity.TopicPartition]int64{}, map[string]bool{}
	for _, d := range described {
		for _, o := range lagging(d) {
			ends[entity.PartitionOf(o.Topic, o.Partition)] = o.GetEndOffset()
			topics[o.Topic] = true
		}
	}
	listed, err := g.broker.stableOffsets(ctx, slices.Sorted(maps.Keys(topics)))
	stable := map[entity.TopicPartition]int64{}
	for p, end := range ends {
		switch o, ok := listed.Lookup(p.Topic, p.Number); {
		case ok && o.Err != nil:
			err = cmp.Or(err, fmt.Errorf("%s-%d: %w", p.Topic, p.Number, o.Err))
		case ok && o.Offset < end:
			stable[p] = o.Offset
		}
	}
	return stable, err
}

// firstOpen returns the producer of the first open transaction in each partition.
func (g *groups) firstOpen(ctx context.Context, partitions []entity.TopicPartition) (map[entity.TopicPartition]kadm.DescribedProducer, error) {
	var wanted []*adminpb.TopicPartitions
	for _, p := range partitions {
		wanted = append(wanted, &adminpb.TopicPartitions{Topic: p.Topic, Partitions: []int32{p.Number}})
	}
	open, failed, err := g.broker.openTxns(ctx, wanted)
	if len(failed) > 0 {
		err = errors.New(failed[0])
	}
	first := map[entity.TopicPartition]kadm.DescribedProducer{}
	for o, d := range open {
		if f, ok := first[o.TopicPartition]; !ok || d.CurrentTxnStartOffset < f.CurrentTxnStartOffset {
			first[o.TopicPartition] = d
		}
	}
	return first, err
}

// openTransactions returns the open transactions of some producers, by producer id. It leaves out those that kcoord
// does not coordinate.
func (g *groups) openTransactions(ctx context.Context, producers map[entity.TopicPartition]kadm.DescribedProducer) (map[int64]txn.Explanation, error) {
	known := map[int64]txn.Explanation{}
	if len(producers) == 0 {
		return known, nil
	}
	list := txn.List{LongerThan: -1}
	for _, d := range producers {
		list.ProducerIDs = append(list.ProducerIDs, d.ProducerID)
	}
	listed, err := listTxns(ctx, g.coordinator, list)
	if err != nil {
		return nil, err
	}
	for _, l := range listed {
		x, err := askTxn[txn.Explanation](ctx, g.coordinator, txn.Explain{TransactionalID: l.GetTransactionalId()})
		if err != nil {
			return nil, err
		}
		if isOpen(x.Status) {
			known[int64(x.Producer.ID)] = x
		}
	}
	return known, nil
}

// lagging returns the partitions that have records after the group's offset.
func lagging(d *adminpb.DescribedGroup) []*adminpb.PartitionOffset {
	return slices.DeleteFunc(slices.Concat(d.Offsets, d.Uncommitted), func(o *adminpb.PartitionOffset) bool {
		return nextOffset(o) >= o.GetEndOffset()
	})
}

// nextOffset returns the offset at which a group continues to read. Without a committed offset, it returns the start of
// the partition.
func nextOffset(o *adminpb.PartitionOffset) int64 {
	if o.GetOffset() >= 0 {
		return o.GetOffset()
	}
	return o.GetStartOffset()
}

// blockingEntry returns the entry for a producer's transaction in the description of a group. It adds the entry if it
// does not exist yet. The argument x is empty if kcoord does not know the transaction.
func blockingEntry(d *adminpb.DescribedGroup, producer int64, x txn.Explanation) *adminpb.BlockingTransaction {
	for _, b := range d.Blocking {
		if b.ProducerId == producer && b.TransactionalId == x.TransactionalID {
			return b
		}
	}
	b := &adminpb.BlockingTransaction{
		TransactionalId: x.TransactionalID, ProducerId: producer, ClientId: x.Owner.ID, ClientHost: x.Owner.Host, StartedMs: millis(x.Started),
	}
	d.Blocking = append(d.Blocking, b)
	return b
}

func addPartition(b *adminpb.BlockingTransaction, p entity.TopicPartition) {
	for _, t := range b.Partitions {
		if t.Topic == p.Topic {
			t.Partitions = append(t.Partitions, p.Number)
			return
		}
	}
	b.Partitions = append(b.Partitions, &adminpb.TopicPartitions{Topic: p.Topic, Partitions: []int32{p.Number}})
}
