package clienttest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestSaramaWithoutMember checks the default setting: kcoord refuses offsets without a member id in a transaction. The
// error must not be retriable, and no offset may be committed.
func TestSaramaWithoutMember(t *testing.T) {
	t.Parallel()
	k := start(t)
	g := newGroup(t, saramaLibrary("sarama", ""), k)
	k.topic(invoices, partitions, 0)
	w := &saramaWorker{child: k, group: g.id, once: true}
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	if err := w.run(ctx); err == nil || ctx.Err() != nil {
		t.Fatalf("sarama committed without a member id: %v", err)
	} else {
		t.Logf("sarama's error: %v", err)
	}
	// sarama's admin client names the partitions as a consumer does, so it would wait for the cure.
	if at, err := kadm.NewClient(k.client()).FetchOffsets(t.Context(), g.id); err != nil || len(at) > 0 {
		t.Errorf("committed is %v, %v", at, err)
	}
}

// TestSaramaExactlyOnce kills kcoord while a sarama client commits offsets in transactions. One client sends group
// metadata with the offsets. The other one does not, so kcoord accepts its offsets only with
// transaction.offset.commit.legacy=allow.
func TestSaramaExactlyOnce(t *testing.T) {
	t.Parallel()
	t.Run("metadata", func(t *testing.T) {
		t.Parallel()
		saramaExactlyOnce(t, start(t), true)
	})
	t.Run("legacy", func(t *testing.T) {
		t.Parallel()
		saramaExactlyOnce(t, start(t, "transaction.offset.commit.legacy=allow"), false)
	})
}

func saramaExactlyOnce(t *testing.T, k *child, metadata bool) {
	g := newGroup(t, saramaLibrary("sarama", ""), k)
	k.topic(invoices, partitions, 0)
	w := &saramaWorker{child: k, group: g.id, metadata: metadata}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.run(ctx) }()
	for range 3 {
		before := w.committed.Load()
		rig.Retry(t, "the worker goes on", func() error {
			if n := w.committed.Load() - before; n == 0 {
				return errNotYet
			}
			return nil
		})
		k.kill()
		k.Start()
		if err := k.produce(t.Context(), k.client(), topic, partitions, 5); err != nil {
			t.Error(err)
		}
	}
	g.committedTo(g.ends())
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
	k.checkExactlyOnce(g.ends())
}

// TestWorkerUnlocks checks that a worker does not keep the lock if its session has ended. The worker waits for the lock
// and for the end of the session in one select statement. This may choose either case, so the test calls it repeatedly.
func TestWorkerUnlocks(t *testing.T) {
	over, cancel := context.WithCancel(t.Context())
	cancel()
	w := &saramaWorker{lock: make(chan struct{}, 1)}
	for range 64 {
		if err := w.process(nil, endedSession{ctx: over}); err != nil || len(w.lock) > 0 {
			t.Fatalf("after a session that is over: %v, %d locks held", err, len(w.lock))
		}
	}
}

type endedSession struct {
	sarama.ConsumerGroupSession
	ctx context.Context
}

func (s endedSession) Context() context.Context { return s.ctx }

// saramaWorker is a consume-transform-produce loop. It is also the handler of its consumer group.
type saramaWorker struct {
	child     *child
	group     string
	metadata  bool // send group metadata with the offsets
	once      bool // stop at the first error
	committed atomic.Int64

	producer sarama.SyncProducer
	lock     chan struct{} // held while a partition's transaction is open
	broken   bool          // the producer has failed; protected by lock
	failed   chan error
}

// run creates a new producer after each failed transaction, and continues from the committed offsets. The new producer
// ends the transaction that the old one left open.
func (w *saramaWorker) run(ctx context.Context) error {
	for ctx.Err() == nil {
		err := w.runProducer(ctx)
		if w.once && ctx.Err() == nil {
			return err
		}
		pause(ctx)
	}
	return nil
}

func (w *saramaWorker) runProducer(ctx context.Context) error {
	c := saramaConfig(sarama.MaxVersion, "worker")
	c.Consumer.IsolationLevel = sarama.ReadCommitted
	c.Net.MaxOpenRequests, c.Producer.Partitioner = 1, sarama.NewManualPartitioner
	c.Producer.Idempotent, c.Producer.RequiredAcks, c.Producer.Return.Successes = true, sarama.WaitForAll, true
	c.Producer.Retry.Max, c.Producer.Retry.Backoff = 100, retrySoon
	c.Producer.Transaction.ID, c.Producer.Transaction.Timeout = w.group, session
	c.Producer.Transaction.Retry.Backoff = retrySoon
	// Producer and consumer have separate connections, because a waiting fetch would delay the producer.
	var err error
	if w.producer, err = sarama.NewSyncProducer([]string{w.child.address}, c); err != nil {
		return err
	}
	defer w.producer.Close()
	consumer, err := sarama.NewConsumerGroup([]string{w.child.address}, w.group, c)
	if err != nil {
		return err
	}
	defer consumer.Close()
	w.lock, w.broken, w.failed = make(chan struct{}, 1), false, make(chan error, 1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case err := <-w.failed:
			cancel(err)
		case <-ctx.Done():
		}
	}()
	for ctx.Err() == nil {
		if err := consumer.Consume(ctx, []string{topic}, w); err != nil && !pause(ctx) {
			break
		}
	}
	return context.Cause(ctx)
}

func (*saramaWorker) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*saramaWorker) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim processes each record in its own transaction.
func (w *saramaWorker) ConsumeClaim(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
	for {
		select {
		case r, open := <-c.Messages():
			if !open {
				return nil
			}
			if err := w.process(r, s); err != nil {
				return err
			}
		case <-s.Context().Done():
			return nil
		}
	}
}

// process waits for the lock and handles one record. It always releases the lock, because later sessions use the same
// producer. Records that arrive after the end of the session, or after the producer has failed, are skipped and
// consumed again later.
func (w *saramaWorker) process(r *sarama.ConsumerMessage, s sarama.ConsumerGroupSession) error {
	select {
	case w.lock <- struct{}{}:
		defer func() { <-w.lock }()
	case <-s.Context().Done():
		return nil
	}
	if w.broken || s.Context().Err() != nil {
		return nil
	}
	err := w.transact(r, s)
	if err != nil {
		w.broken = true
		w.failed <- err
	}
	return err
}

func (w *saramaWorker) transact(r *sarama.ConsumerMessage, s sarama.ConsumerGroupSession) error {
	if err := w.producer.BeginTxn(); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	_, _, err := w.producer.SendMessage(&sarama.ProducerMessage{
		Topic: invoices, Partition: r.Partition, Value: sarama.StringEncoder(fmt.Sprintf("%d:%d:sarama", r.Partition, r.Offset)),
	})
	if err != nil {
		return fmt.Errorf("send: %w", err)
	}
	member := sarama.NewConsumerGroupMetadata(w.group)
	if w.metadata {
		member = sarama.NewConsumerGroupMetadataFromSession(s, w.group, nil)
	}
	if err := w.producer.AddMessageToTxnWithGroupMetadata(r, member, nil); err != nil {
		return fmt.Errorf("add: %w", err)
	}
	if err := w.producer.CommitTxn(); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	w.committed.Add(1)
	return nil
}
