package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/shell"
)

// FindHanging finds transactions that are open in a partition, but neither at kcoord nor at the broker's coordinator.
//
// It asks the partitions, then the coordinators, then the partitions again, because transactions may start and end
// meanwhile. A coordinator stores a partition before the producer writes to it, and removes it after the marker. So a
// transaction hangs if its partition reports it as open both times, and no coordinator knows it in between.
func (t *transactions) FindHanging(ctx context.Context, req *adminpb.FindHangingRequest) (*adminpb.FindHangingResponse, error) {
	found, failed, err := t.hanging(ctx, req.GetPartitions())
	return &adminpb.FindHangingResponse{Hanging: found, NotAsked: failed}, err
}

// hanging returns the hanging transactions, and the partitions that could not be searched.
func (t *transactions) hanging(ctx context.Context, partitions []*adminpb.TopicPartitions) ([]*adminpb.HangingTransaction, []string, error) {
	if err := t.broker.checkTopics(ctx, partitions); err != nil {
		return nil, nil, err
	}
	open, failed, err := t.broker.openTxns(ctx, partitions)
	if err != nil {
		return nil, nil, status.Error(codes.Unavailable, err.Error())
	}
	if len(open) == 0 {
		return nil, failed, nil
	}
	ids, err := t.removeKnown(ctx, open)
	if err == nil && len(open) > 0 {
		err = t.removeBrokers(ctx, open)
	}
	if err == nil && len(open) > 0 {
		failed = append(failed, t.removeHidden(ctx, open, ids)...)
	}
	if err != nil || len(open) == 0 {
		return nil, failed, err
	}
	var suspicious []*adminpb.TopicPartitions
	for o := range open {
		suspicious = append(suspicious, &adminpb.TopicPartitions{Topic: o.Topic, Partitions: []int32{o.Number}})
	}
	stillOpen, failedNow, err := t.broker.openTxns(ctx, suspicious)
	if err != nil {
		return nil, nil, status.Error(codes.Unavailable, err.Error())
	}
	for _, f := range failedNow {
		if !slices.Contains(failed, f) {
			failed = append(failed, f)
		}
	}
	var found []*adminpb.HangingTransaction
	for o := range open {
		if d, ok := stillOpen[o]; ok {
			found = append(found, hangingTransaction(d, ids[o.producer]))
		}
	}
	slices.SortFunc(found, func(a, b *adminpb.HangingTransaction) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.StartOffset, b.StartOffset))
	})
	return found, failed, nil
}

// removeKnown deletes from the map open all transactions that kcoord knows. It also returns the transactional ids of
// the producers, by producer id.
func (t *transactions) removeKnown(ctx context.Context, open map[openTxn]kadm.DescribedProducer) (map[int64]string, error) {
	var producers []int64
	for o := range open {
		producers = append(producers, o.producer)
	}
	slices.Sort(producers)
	// Request all transactional ids, not only those of these producers. If a transactional id has just got a new
	// producer id, it may already be listed with the new one.
	listed, err := listTxns(ctx, t.coordinator, txn.List{LongerThan: -1})
	if err != nil {
		return nil, err
	}
	ids := map[int64]string{}
	for _, l := range listed {
		_, wanted := slices.BinarySearch(producers, l.GetProducerId())
		if !wanted && !isOpen(l.GetState()) && l.GetState() != "Unknown" {
			continue
		}
		if l.GetState() == "Unknown" {
			return nil, status.Errorf(codes.FailedPrecondition,
				"transactional id %q has a record that cannot be read (kcoord txns quarantined), and every open transaction may belong to it",
				l.GetTransactionalId())
		}
		x, err := askTxn[txn.Explanation](ctx, t.coordinator, txn.Explain{TransactionalID: l.GetTransactionalId()})
		if err != nil {
			return nil, err
		}
		ids[int64(x.Producer.ID)] = x.TransactionalID
		if !isOpen(x.Status) {
			continue
		}
		for o := range open {
			if o.producer == int64(x.Producer.ID) && contains(x.Topics, o.TopicPartition) {
				delete(open, o)
			}
		}
	}
	return ids, nil
}

// removeBrokers deletes from the map open the transactions that the broker's coordinator will end. The owner of their id
// does not matter: a producer that bypasses kcoord can commit, too.
func (t *transactions) removeBrokers(ctx context.Context, open map[openTxn]kadm.DescribedProducer) error {
	ctx, cancel := context.WithTimeout(ctx, t.broker.timeout)
	defer cancel()
	described, err := t.broker.client.DescribeTransactions(ctx)
	if err != nil {
		return status.Errorf(codes.Unavailable, "the broker's own transactions cannot be listed: %v", brokerError(err))
	}
	for _, d := range described {
		for o := range open {
			if o.producer == d.ProducerID && d.Topics.Lookup(o.Topic, o.Number) {
				delete(open, o)
			}
		}
	}
	return nil
}

// removeHidden deletes from the map open the transactions that the broker's coordinator has, but does not list. If it
// cannot tell, it deletes all transactions of unknown producers, and says why.
// The argument ids has the producers of kcoord's own ids.
func (t *transactions) removeHidden(ctx context.Context, open map[openTxn]kadm.DescribedProducer, ids map[int64]string) (undecided []string) {
	isForeign := func(o openTxn) bool { return ids[o.producer] == "" }
	if t.owners == nil || t.owners().Cluster() == nil || !slices.ContainsFunc(slices.Collect(maps.Keys(open)), isForeign) {
		return nil
	}
	b := t.owners().Cluster()
	checking, cancel := context.WithTimeout(ctx, t.broker.timeout)
	defer cancel()
	if err := checkNoHiddenTxns(checking, b); err != nil {
		return removeUndecided(open, isForeign, err)
	}
	logged, err := t.brokerLog.read(ctx, b)
	if err != nil {
		return removeUndecided(open, isForeign, fmt.Errorf("kcoord cannot check that: %w", err))
	}
	for o := range open {
		if logged[producerIn{o.TopicPartition, o.producer}] {
			delete(open, o)
		}
	}
	return nil
}

// removeUndecided deletes some transactions from the map open, and returns a note with their partitions and the cause.
func removeUndecided(open map[openTxn]kadm.DescribedProducer, isUndecided func(openTxn) bool, cause error) []string {
	var partitions []string
	for o := range open {
		if isUndecided(o) {
			delete(open, o)
			partitions = append(partitions, fmt.Sprintf("%s-%d", o.Topic, o.Number))
		}
	}
	slices.Sort(partitions)
	if partitions = slices.Compact(partitions); len(partitions) == 0 {
		return nil
	}
	where := partitions[0]
	if len(partitions) > 1 {
		where += fmt.Sprintf(" and %d more", len(partitions)-1)
	}
	return []string{fmt.Sprintf("%s: the broker may still end the open transactions there, but %v", where, cause)}
}

// isOpen reports whether a transaction in this state can still be open in a partition.
func isOpen(state string) bool {
	return state == "Ongoing" || state == "PrepareCommit" || state == "PrepareAbort"
}

func contains(topics txn.Topics, p entity.TopicPartition) bool {
	return topics.Has(txn.NameInTxn(p.Topic), p.Number)
}

func hangingTransaction(d kadm.DescribedProducer, id string) *adminpb.HangingTransaction {
	return &adminpb.HangingTransaction{
		Topic: d.Topic, Partition: d.Partition, ProducerId: d.ProducerID, ProducerEpoch: int32(d.ProducerEpoch), StartOffset: d.CurrentTxnStartOffset,
		LastMs: d.LastTimestamp, CoordinatorEpoch: d.CoordinatorEpoch, TransactionalId: id,
		Abort: shell.Command("kcoord txns abort --topic %s --partition %s --producer-id %s --producer-epoch %s --yes", d.Topic, d.Partition, d.ProducerID, d.ProducerEpoch),
	}
}

// hangingOf returns the hanging transaction of a producer in a partition.
func (t *transactions) hangingOf(ctx context.Context, p entity.TopicPartition, producer int64, epoch int32) (*adminpb.HangingTransaction, error) {
	found, failed, err := t.hanging(ctx, []*adminpb.TopicPartitions{{Topic: p.Topic, Partitions: []int32{p.Number}}})
	if err != nil {
		return nil, err
	}
	for _, h := range found {
		if h.GetProducerId() == producer && h.GetProducerEpoch() == epoch {
			return h, nil
		}
	}
	if len(failed) > 0 {
		return nil, status.Error(codes.Unavailable, failed[0])
	}
	return nil, status.Errorf(codes.NotFound, "%s-%d: producer %d/%d has no hanging transaction there", p.Topic, p.Number, producer, epoch)
}
