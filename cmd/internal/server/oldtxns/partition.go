package oldtxns

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/txnlog"
)

// maxPause is how long a reader of the log may pause without missing a tombstone. By default, Kafka keeps tombstones for a day.
const maxPause = 12 * time.Hour

// described is the state of a transactional id, in the form of DescribeTransactions.
type described = kmsg.DescribeTransactionsResponseTransactionState

// partition has the transactional ids in one partition of the log.
type partition struct {
	index int32
	inUse chan struct{} // a lock for the other fields, for which a caller waits only until its context ends

	reader *topiclog.Reader     // nil: the next read starts at the beginning
	latest map[string]described // by transactional id
	readAt time.Time
}

// read catches up with the log, and then calls use. If ctx ends first, the next call of read resumes where this one stopped. So a
// long log only delays the answer.
func (p *partition) read(ctx context.Context, topic topiclog.Topic, use func(latest map[string]described)) error {
	select {
	case p.inUse <- struct{}{}:
		defer func() { <-p.inUse }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if p.reader == nil || time.Since(p.readAt) > maxPause {
		p.reader, p.latest = topic.Reader(p.index), map[string]described{}
	}
	p.readAt = time.Now()
	scanner := recordbatch.Scanner{Streaming: true}
	err := p.reader.CatchUp(ctx, scanner.Fetches(p.applyBatch))
	switch {
	case err == nil:
		use(p.latest)
	case ctx.Err() == nil: // start over next time, because the log may have been truncated
		p.reader = nil
	}
	return err
}

func (p *partition) applyBatch(b *recordbatch.Scanned) error {
	for r := range b.All {
		if err := p.apply(r); err != nil {
			return err
		}
	}
	return nil
}

func (p *partition) apply(r *recordbatch.Record) error {
	key, err := txnlog.DecodeKey(r.Key)
	if err != nil {
		return err
	}
	v, _, err := txnlog.DecodeValue(key.Type(), r.Value)
	switch id := key.TransactionalID; {
	case err != nil:
		return err
	case v == nil:
		delete(p.latest, id)
	case state.Status(v.TransactionStatus) > state.PrepareEpochFence:
		return fmt.Errorf("transactional id %q has the unknown state %d", id, v.TransactionStatus)
	default:
		t := described{
			TransactionalID: id, State: state.Status(v.TransactionStatus).String(), ProducerID: v.ProducerID, ProducerEpoch: v.ProducerEpoch,
			TimeoutMillis: v.TransactionTimeoutMs, StartTimestamp: v.TransactionStartTimestampMs,
		}
		for _, topic := range v.TransactionPartitions {
			t.Topics = append(t.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic.Topic, Partitions: topic.PartitionIds})
		}
		p.latest[id] = t
	}
	return nil
}
