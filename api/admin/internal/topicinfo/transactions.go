package topicinfo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// StableOffsets returns the last stable offset of each partition in which an open transaction begins before the given end offset.
// After an error, some partitions may be missing.
//
// The caller must read the end offsets before this call. An end offset that is read later can exceed the stable offset even
// without a transaction.
func (c *Client) StableOffsets(ctx context.Context, ends map[entity.TopicPartition]int64) (map[entity.TopicPartition]int64, error) {
	if len(ends) == 0 {
		return nil, nil
	}
	topics := map[string]bool{}
	for p := range ends {
		topics[p.Topic] = true
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	listed, err := c.client.ListCommittedOffsets(ctx, slices.Sorted(maps.Keys(topics))...)
	err = Explain(err)
	stable := map[entity.TopicPartition]int64{}
	for p, end := range ends {
		switch o, ok := listed.Lookup(p.Topic, p.Number); {
		case ok && o.Err != nil:
			err = cmp.Or(err, fmt.Errorf("%s: %w", p, o.Err))
		case ok && o.Offset < end:
			stable[p] = o.Offset
		}
	}
	return stable, err
}

// OpenTxn identifies a transaction that is open in a partition.
type OpenTxn struct {
	entity.TopicPartition
	Producer int64
	Start    int64 // its first offset
}

// Coverage tells which partitions have answered in a search for open transactions.
type Coverage struct {
	Answered map[entity.TopicPartition]bool
	Failures []string // the partitions or brokers that have failed, each with the reason
}

// OpenTxns returns the transactions that are open in the wanted partitions. If the argument wanted is empty, it
// searches all partitions.
func (c *Client) OpenTxns(ctx context.Context, wanted []entity.TopicPartitions) (map[OpenTxn]kadm.DescribedProducer, Coverage, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	set := kadm.TopicsSet{}
	for _, t := range wanted {
		set.Add(t.Topic, t.Partitions...)
	}
	described, err := c.client.DescribeProducers(ctx, set)
	if err = Explain(err); err != nil && len(described) == 0 {
		return nil, Coverage{}, err
	}
	open, covered := map[OpenTxn]kadm.DescribedProducer{}, Coverage{Answered: map[entity.TopicPartition]bool{}}
	if err != nil { // some brokers did not answer
		covered.Failures = append(covered.Failures, err.Error())
	}
	for _, p := range described.SortedPartitions() {
		if p.Err != nil {
			covered.Failures = append(covered.Failures, fmt.Sprintf("%s-%d: %v", p.Topic, p.Partition, p.Err))
		}
		covered.Answered[entity.PartitionOf(p.Topic, p.Partition)] = p.Err == nil
		for _, d := range p.ActiveProducers {
			if d.CurrentTxnStartOffset >= 0 {
				open[OpenTxn{entity.PartitionOf(p.Topic, p.Partition), d.ProducerID, d.CurrentTxnStartOffset}] = d
			}
		}
	}
	return open, covered, nil
}

// DescribeTxns describes transactional ids at the brokers' own coordinators. Without ids, it describes all of them.
func (c *Client) DescribeTxns(ctx context.Context, ids ...string) (kadm.DescribedTransactions, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	described, err := c.client.DescribeTransactions(ctx, ids...)
	for tries := 1; tries < maxDescribeTries && ctx.Err() == nil && hasLostLookup(err); tries++ {
		described, err = c.client.DescribeTransactions(ctx, ids...)
	}
	return described, Explain(err)
}

// maxDescribeTries limits the attempts to describe transactions. After a rolling restart, several idle connections are dead, and
// each attempt can fail on one of them. franz-go does not retry by itself if the coordinator lookup for this request fails.
const maxDescribeTries = 6

// hasLostLookup reports whether a connection failed during the lookup of a coordinator. Failures at the coordinator do not count,
// because franz-go retries those requests itself.
func hasLostLookup(err error) bool {
	failed, ok := errors.AsType[*kadm.ShardErrors](err)
	return ok && slices.ContainsFunc(failed.Errs, func(e kadm.ShardError) bool { return e.Broker.NodeID < 0 && kgo.IsRetryableBrokerErr(e.Err) })
}

// WriteMarker writes a marker to the partition of a hanging transaction. It never retries, because a duplicate marker could
// arrive late and end the producer's next transaction.
func (c *Client) WriteMarker(ctx context.Context, h kadm.DescribedProducer, commit bool) (mayArrive bool, err error) {
	once, err := kadm.NewOptClient(append(slices.Clone(c.raw.Opts()), kgo.RequestRetries(0))...)
	if err != nil {
		return false, err
	}
	defer once.Close()
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	set := kadm.TopicsSet{}
	set.Add(h.Topic, h.Partition)
	written, err := once.WriteTxnMarkers(ctx, kadm.TxnMarkers{
		ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch, Commit: commit, Topics: set,
		CoordinatorEpoch: max(h.CoordinatorEpoch, 0), // -1 would say that the partition has never had a marker
	})
	if err = Explain(err); err != nil {
		return true, err
	}
	p, ok := written[h.ProducerID].Topics[h.Topic].Partitions[h.Partition]
	if !ok {
		return false, errors.New("the broker's response does not mention the marker")
	}
	return false, p.Err
}
