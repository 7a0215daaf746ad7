// Package txnworker is an exactly-once application for tests. Workers copy records between two topics with franz-go's
// transactions, which include their offsets (KIP-447). Feed writes their input, and Check verifies their output.
//
// A copy goes to the partition with the original's number. Its value is "PARTITION:OFFSET:WORKER".
package txnworker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// requestLimit is the time after which a worker gives up a transaction and creates a new client.
const requestLimit = 30 * time.Second

// failedWritesLimit is the number of failed writes in a row after which a worker creates a new client. franz-go never
// returns to transaction version 1, so its writes keep failing after a downgrade.
const failedWritesLimit = 3

// ErrAborted reports that a transaction was aborted although its writes succeeded, for example during a rebalance.
var ErrAborted = errors.New("franz-go aborted a transaction")

// Worker is a consume-transform-produce loop.
type Worker struct {
	ID            string // transactional id and client id
	Group         string
	Input, Output string    // topics
	Options       []kgo.Opt // must include the seed brokers
	MaxRecords    int       // in one transaction; 0: no limit
	SideTopic     string    // optional; about every fourth transaction also writes a record to it

	// WantsCommit runs while a transaction is open, and chooses between commit and abort. If it is nil, all commit.
	WantsCommit func() bool
	// OnError gets each error that the application sees. The worker recovers by itself.
	OnError func(error)

	commits      atomic.Int64
	failedWrites int // in a row, with the current client
}

// Commits returns the number of transactions that the worker has committed.
func (w *Worker) Commits() int64 { return w.commits.Load() }

// Run copies records until ctx ends. Then it completes its transaction and closes its client. It can be called again.
func (w *Worker) Run(ctx context.Context) {
	for retry := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-retry {
		if err := w.runClient(ctx); ctx.Err() == nil {
			w.OnError(err)
		}
	}
}

// runClient copies records until an error requires a new client.
func (w *Worker) runClient(ctx context.Context) error {
	session, err := kgo.NewGroupTransactSession(append([]kgo.Opt{
		kgo.ClientID(w.ID), kgo.TransactionalID(w.ID), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumerGroup(w.Group), kgo.ConsumeTopics(w.Input), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.Balancers(kgo.RangeBalancer()), // Java's consumers can join the same group
		kgo.HeartbeatInterval(500 * time.Millisecond), kgo.MetadataMinAge(250 * time.Millisecond), kgo.FetchMaxWait(500 * time.Millisecond),
		kgo.AlwaysRetryEOF(), // by default, franz-go blames missing SASL if a node closes a new connection
	}, w.Options...)...)
	if err != nil {
		return err
	}
	defer session.Close()
	// This aborts the previous client's transaction, whose pending offsets would block the consumer.
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		return fmt.Errorf("getting a producer id: %w", err)
	}
	for w.failedWrites = 0; w.failedWrites < failedWritesLimit; {
		fetches := session.PollRecords(ctx, w.MaxRecords)
		if err := cmp.Or(ctx.Err(), fetches.Err()); err != nil {
			return fmt.Errorf("polling: %w", err)
		}
		if fetches.Empty() {
			continue
		}
		if err := w.transact(session, fetches.Records()); err != nil {
			return err
		}
	}
	return fmt.Errorf("%d writes failed in a row", failedWritesLimit)
}

// transact copies records in one transaction. After a failed write it aborts and keeps the client, so that a late
// request can meet the same producer's next transaction.
func (w *Worker) transact(session *kgo.GroupTransactSession, records []*kgo.Record) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestLimit)
	defer cancel()
	if err := session.Begin(); err != nil {
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	var copies []*kgo.Record
	for _, r := range records {
		copies = append(copies, &kgo.Record{Topic: w.Output, Partition: r.Partition, Value: []byte(origin(r.Partition, r.Offset) + w.ID)})
	}
	if w.SideTopic != "" && records[0].Offset%4 == 0 {
		copies = append(copies, &kgo.Record{Topic: w.SideTopic, Value: []byte(w.ID)})
	}
	produced := make(chan error, 1)
	go func() { produced <- session.ProduceSync(ctx, copies...).FirstErr() }()
	var err error
	select {
	case err = <-produced:
	case <-ctx.Done(): // franz-go retries a record that it has sent until the client is closed
		return fmt.Errorf("producing: %w", ctx.Err())
	}
	if err != nil {
		w.failedWrites++
		w.OnError(fmt.Errorf("producing: %w", err))
	} else {
		w.failedWrites = 0
	}
	wantsCommit := err == nil && (w.WantsCommit == nil || w.WantsCommit())
	committed, err := session.End(ctx, kgo.TransactionEndTry(wantsCommit))
	switch {
	case err != nil:
		return fmt.Errorf("ending a transaction: %w", err)
	case committed:
		w.commits.Add(1)
	case wantsCommit:
		w.OnError(ErrAborted)
	}
	return nil
}

// origin returns the beginning of a copy's value.
func origin(partition int32, offset int64) string { return fmt.Sprintf("%d:%d:", partition, offset) }
