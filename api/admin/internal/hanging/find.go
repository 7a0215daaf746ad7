// Package hanging finds and ends transactions that are open in a partition, although no coordinator will end them. Its errors
// have a gRPC status.
package hanging

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Finder is safe for concurrent use.
type Finder struct {
	Inspector *inspect.Inspector
	Broker    *topicinfo.Client

	brokerLog brokerTxnLog
}

// Txn is a hanging transaction in one partition.
type Txn struct {
	kadm.DescribedProducer
	TransactionalID string // empty if kcoord does not know the producer
	// MayBeCommit is true if the open records may belong to a committed transaction. This happens if kcoord's log was restored
	// from a backup that has a committed transaction for this partition. The open records then belong either to that transaction
	// or to a later one.
	MayBeCommit bool
	// IsAtBroker is true if the producer id belongs to a transactional id that the broker coordinates.
	IsAtBroker bool
}

// Find returns the hanging transactions, and the partitions that could not be searched.
//
// It asks the partitions, then the coordinators, then the partitions again, because transactions may start and end
// meanwhile. A coordinator stores a partition before the producer writes to it, and removes it after the marker. So a
// transaction hangs if its partition reports it as open both times, and no coordinator knows it in between.
func (f *Finder) Find(ctx context.Context, partitions inspect.Selection) ([]Txn, []string, error) {
	if err := f.checkTopics(ctx, partitions); err != nil {
		return nil, nil, err
	}
	open, covered, err := f.Broker.OpenTxns(ctx, partitions)
	if err != nil {
		return nil, nil, status.Error(codes.Unavailable, err.Error())
	}
	failed := covered.Failures
	if len(open) == 0 {
		return nil, failed, nil
	}
	ids, err := f.removeKnown(ctx, open)
	mayBeCommit := f.removeDue(open) // call removeKnown first: a marker becomes due before its transaction completes, so one of the two calls sees the transaction
	var isAtBroker map[int64]bool
	if err == nil && len(open) > 0 {
		isAtBroker, err = f.removeBrokers(ctx, open)
	}
	if err == nil && len(open) > 0 {
		failed = append(failed, f.removeHidden(ctx, open, ids)...)
	}
	if err != nil || len(open) == 0 {
		return nil, failed, err
	}
	var suspicious inspect.Selection
	for o := range open {
		suspicious = append(suspicious, entity.TopicPartitions{Topic: o.Topic, Partitions: []int32{o.Number}})
	}
	stillOpen, covered, err := f.Broker.OpenTxns(ctx, suspicious)
	if err != nil {
		return nil, nil, status.Error(codes.Unavailable, err.Error())
	}
	for _, problem := range covered.Failures {
		if !slices.Contains(failed, problem) {
			failed = append(failed, problem)
		}
	}
	var found []Txn
	for o := range open {
		if d, ok := stillOpen[o]; ok {
			found = append(found, Txn{d, ids[o.Producer], mayBeCommit[o], isAtBroker[o.Producer]})
		}
	}
	slices.SortFunc(found, func(a, b Txn) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.CurrentTxnStartOffset, b.CurrentTxnStartOffset))
	})
	return found, failed, nil
}

// checkTopics returns an error if some of the topics or partitions do not exist.
func (f *Finder) checkTopics(ctx context.Context, wanted inspect.Selection) error {
	if len(wanted) == 0 {
		return nil
	}
	topics, err := f.Broker.Topics(ctx, wanted.Topics())
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	for _, t := range wanted {
		partitions := topics[t.Topic].Partitions
		if len(partitions) == 0 {
			return status.Errorf(codes.NotFound, "the broker has no topic %q%s", t.Topic, f.Broker.Hint(ctx, t.Topic))
		}
		for _, p := range t.Partitions {
			if _, ok := partitions[p]; !ok {
				return status.Errorf(codes.NotFound, "the broker has no partition %s-%d", t.Topic, p)
			}
		}
	}
	return nil
}

// removeKnown removes the transactions that kcoord knows from the map open. It also returns a map from producer id to
// transactional id.
func (f *Finder) removeKnown(ctx context.Context, open map[topicinfo.OpenTxn]kadm.DescribedProducer) (map[int64]string, error) {
	var producers []int64
	for o := range open {
		producers = append(producers, o.Producer)
	}
	slices.Sort(producers)
	// Request all transactional ids, not only those of these producers. If a transactional id has just got a new
	// producer id, it may already be listed with the new one.
	listed, err := inspect.ListTxns(ctx, f.Inspector.Coordinator, txn.List{LongerThan: -1})
	if err != nil {
		return nil, err
	}
	ids := map[int64]string{}
	for _, l := range listed {
		_, wanted := slices.BinarySearch(producers, l.ProducerID)
		if !wanted && !inspect.IsOpen(l.TransactionState) && l.TransactionState != "Unknown" {
			continue
		}
		if l.TransactionState == "Unknown" {
			return nil, status.Errorf(codes.FailedPrecondition,
				"transactional id %q has a record that cannot be read (kcoord txns quarantined), and every open transaction may belong to it",
				l.TransactionalID)
		}
		x, err := inspect.AskTxn[txn.Explanation](ctx, f.Inspector.Coordinator, txn.Explain{TransactionalID: l.TransactionalID})
		if err != nil {
			return nil, err
		}
		ids[int64(x.Producer.ID)] = x.TransactionalID
		if !inspect.IsOpen(x.Status) {
			continue
		}
		for o := range open {
			if o.Producer == int64(x.Producer.ID) && inspect.HasPartition(x.Topics, o.TopicPartition) {
				delete(open, o)
			}
		}
	}
	return ids, nil
}

// removeDue removes a transaction from the map open if kcoord is about to write its marker. For example, kcoord keeps a marker
// while its partition is missing, and writes it when the partition returns. The result has the value of Txn.MayBeCommit for each
// remaining transaction.
func (f *Finder) removeDue(open map[topicinfo.OpenTxn]kadm.DescribedProducer) map[topicinfo.OpenTxn]bool {
	node := f.Inspector.Node()
	if node == nil {
		return nil
	}
	commits := map[topicinfo.OpenTxn]bool{}
	for o := range open {
		isDue, mayBeCommit := node.MissingMarker(txn.ProducerID(o.Producer), o.Topic, o.Number)
		if isDue {
			delete(open, o)
		}
		commits[o] = mayBeCommit
	}
	return commits
}

// removeBrokers removes a transaction from the map open if the broker's own coordinator will end it. It does so even if kcoord
// owns the transactional id, because a producer can bypass kcoord and commit directly at the broker. removeBrokers returns the
// producer ids that the broker's coordinator knows.
func (f *Finder) removeBrokers(ctx context.Context, open map[topicinfo.OpenTxn]kadm.DescribedProducer) (map[int64]bool, error) {
	described, err := f.Broker.DescribeTxns(ctx)
	if err != nil {
		return nil, status.Errorf(codes.Unavailable, "the broker's own transactions cannot be listed: %v", err)
	}
	producers := map[int64]bool{}
	for _, d := range described {
		producers[d.ProducerID] = true
		for o := range open {
			if o.Producer == d.ProducerID && d.Topics.Lookup(o.Topic, o.Number) {
				delete(open, o)
			}
		}
	}
	return producers, nil
}

// removeHidden removes from the map open the transactions that the broker coordinates but does not list for kcoord. If
// removeHidden cannot identify them, it removes all transactions of unknown producers, and returns the reason. The argument ids
// maps the producer ids that kcoord knows to their transactional ids.
func (f *Finder) removeHidden(ctx context.Context, open map[topicinfo.OpenTxn]kadm.DescribedProducer, ids map[int64]string) (undecided []string) {
	isForeign := func(o topicinfo.OpenTxn) bool { return ids[o.Producer] == "" }
	if f.Inspector.Node().Cluster() == nil || !slices.ContainsFunc(slices.Collect(maps.Keys(open)), isForeign) {
		return nil
	}
	b := f.Inspector.Node().Cluster()
	checking, cancel := context.WithTimeout(ctx, f.Broker.Timeout)
	defer cancel()
	if err := inspect.CheckNoHiddenTxns(checking, b); err != nil {
		return removeUndecided(open, isForeign, err)
	}
	logged, err := f.brokerLog.read(ctx, b)
	if err != nil {
		return removeUndecided(open, isForeign, fmt.Errorf("kcoord cannot check that: %w", err))
	}
	for o := range open {
		if logged[producerIn{o.TopicPartition, o.Producer}] {
			delete(open, o)
		}
	}
	return nil
}

// removeUndecided deletes from open the transactions for which isUndecided is true. It returns a message that names their
// partitions and the cause, or nil if it has deleted none.
func removeUndecided(open map[topicinfo.OpenTxn]kadm.DescribedProducer, isUndecided func(topicinfo.OpenTxn) bool, cause error) []string {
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

// Of returns the hanging transaction of a producer in a partition.
func (f *Finder) Of(ctx context.Context, p entity.TopicPartition, producer txn.Producer) (Txn, error) {
	found, failed, err := f.Find(ctx, inspect.Selection{{Topic: p.Topic, Partitions: []int32{p.Number}}})
	if err != nil {
		return Txn{}, err
	}
	for _, h := range found {
		if h.ProducerID == int64(producer.ID) && h.ProducerEpoch == int16(producer.Epoch) {
			return h, nil
		}
	}
	if len(failed) > 0 {
		return Txn{}, status.Error(codes.Unavailable, failed[0])
	}
	return Txn{}, status.Errorf(codes.NotFound, "%s: producer %d/%d has no hanging transaction there", p, producer.ID, producer.Epoch)
}
