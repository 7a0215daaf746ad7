package hanging

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/txnlog"
)

const (
	txnLogReaders = 4
	// txnLogTimeout limits one read of __transaction_state. It is shorter than the timeout of kcoord's commands.
	txnLogTimeout = 15 * time.Second
	// txnLogMaxAge is how long reads may continue where the previous one stopped. After that, the topic is read from its start
	// again, because compaction may have removed the record that ends a transaction before kcoord read that record.
	txnLogMaxAge = time.Hour
)

// brokerTxnLog finds the open transactions by reading the brokers' __transaction_state. ListTransactions is not reliable enough:
// it silently omits the ids that an ACL hides, and those whose coordinator is down or changing.
//
// The topic can be large, so each read continues the previous one, also after a timeout.
type brokerTxnLog struct {
	mu         sync.Mutex
	brokers    cluster.Brokers // the client that the readers use; each term of a quorum has a new one
	opened     time.Time
	partitions []*txnLogPartition
}

type txnLogPartition struct {
	reader *topiclog.Reader
	open   map[string]txnlog.Value // by transactional id
}

// producerIn is a producer in a partition.
type producerIn struct {
	entity.TopicPartition
	producer int64
}

// read returns each pair of producer and partition for which a broker's coordinator will still write a marker.
func (l *brokerTxnLog) read(ctx context.Context, b cluster.Brokers) (map[producerIn]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, txnLogTimeout)
	defer cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.partitions == nil || l.brokers != b || time.Since(l.opened) > txnLogMaxAge {
		topic, err := topiclog.Open(ctx, cluster.New(b), entity.Topic(entity.Txn))
		if err != nil {
			return nil, err
		}
		l.brokers, l.opened, l.partitions = b, time.Now(), nil
		for p := range int32(topic.Partitions) {
			l.partitions = append(l.partitions, &txnLogPartition{topic.Reader(p), map[string]txnlog.Value{}})
		}
	}
	if err := l.catchUp(ctx); err != nil {
		if ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded) {
			return nil, errors.New("it has not read all of __transaction_state yet: repeat the command, which continues the read")
		}
		l.partitions = nil // start over next time, because the log may have been truncated
		return nil, err
	}
	open := map[producerIn]bool{}
	for _, p := range l.partitions {
		p.addOpen(open)
	}
	return open, nil
}

func (l *brokerTxnLog) catchUp(ctx context.Context) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(txnLogReaders)
	for _, p := range l.partitions {
		all.Go(func() error {
			scanner := recordbatch.Scanner{Streaming: true}
			return panics.Try(func() error { return p.reader.CatchUp(ctx, scanner.Fetches(p.apply)) })
		})
	}
	return all.Wait()
}

func (p *txnLogPartition) apply(b *recordbatch.Scanned) error {
	for r := range b.All {
		key, err := txnlog.DecodeKey(r.Key)
		var value txnlog.Value
		if err == nil {
			value, _, err = txnlog.DecodeValue(key.Type(), r.Value)
		}
		switch {
		case err != nil:
			return fmt.Errorf("offset %d: %w", r.Offset, err)
		case value != nil && state.Status(value.TransactionStatus).Open():
			p.open[key.TransactionalID] = value
		default:
			delete(p.open, key.TransactionalID)
		}
	}
	return nil
}

func (p *txnLogPartition) addOpen(open map[producerIn]bool) {
	for _, v := range p.open {
		for _, t := range v.TransactionPartitions {
			for _, partition := range t.PartitionIds {
				open[producerIn{entity.PartitionOf(t.Topic, partition), v.ProducerID}] = true
			}
		}
	}
}
