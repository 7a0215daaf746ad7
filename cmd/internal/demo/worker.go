package demo

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	workGroup   = "invoicing"
	output      = "invoices"
	perWork     = 60              // records per transaction
	workSession = 3 * time.Second // after this time, other workers get a dead worker's partitions
)

// worker writes an invoice for each order exactly once. The invoices and the offsets of their orders belong to one
// transaction.
type worker struct {
	name    string
	address string
	timeout time.Duration // transaction timeout

	mu        sync.Mutex
	session   *kgo.GroupTransactSession
	last      identity
	conns     []net.Conn
	committed int
	dieAt     int // the worker dies before it ends this transaction; 0: never
	failed    error

	end  context.CancelFunc
	dead chan struct{}
	done sync.WaitGroup
}

// identity contains a worker's ids, generation and epoch in its latest transaction.
type identity struct {
	member     string
	generation int32
	producer   int64
	epoch      int16
}

func newWorker(name, address string, timeout time.Duration, dieAt int) *worker {
	ctx, end := context.WithCancel(context.Background())
	w := &worker{name: name, address: address, timeout: timeout, dieAt: dieAt, end: end, dead: make(chan struct{})}
	w.done.Go(func() {
		if err := w.run(ctx); err != nil && ctx.Err() == nil {
			w.mu.Lock()
			w.failed = fmt.Errorf("demo: worker %s: %w", name, err)
			w.mu.Unlock()
		}
	})
	return w
}

// run creates a new client after each failed transaction, as applications should, because the outcome of the
// transaction is unknown.
func (w *worker) run(ctx context.Context) error {
	for ctx.Err() == nil {
		s, err := kgo.NewGroupTransactSession(
			kgo.SeedBrokers(w.address), kgo.ClientID(w.name), kgo.Dialer(w.dial),
			kgo.TransactionalID(workGroup+"-"+w.name), kgo.TransactionTimeout(w.timeout),
			kgo.ConsumerGroup(workGroup), kgo.ConsumeTopics(topic), kgo.Balancers(kgo.CooperativeStickyBalancer()),
			kgo.SessionTimeout(workSession), kgo.HeartbeatInterval(100*time.Millisecond),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxPartitionBytes(batchBytes),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
			kgo.MetadataMinAge(50*time.Millisecond), kgo.FetchMaxWait(500*time.Millisecond), // shorter than the defaults, so that the client notices a restarted kcoord quickly
		)
		if err != nil {
			return err
		}
		w.mu.Lock()
		w.session = s
		w.mu.Unlock()
		for err == nil && ctx.Err() == nil {
			err = w.transact(ctx, s)
		}
		// The worker may be disconnected, and kcoord may be down. Then the member is removed after its session timeout.
		leave, cancel := context.WithTimeout(context.Background(), time.Second)
		_ = s.Client().LeaveGroupContext(leave)
		cancel()
		s.CloseAllowingRebalance()
	}
	return nil
}

// transact runs one transaction. The session aborts it if partitions move meanwhile.
func (w *worker) transact(ctx context.Context, s *kgo.GroupTransactSession) error {
	orders := s.PollRecords(ctx, perWork).Records()
	if len(orders) == 0 {
		return ctx.Err()
	}
	if err := s.Begin(); err != nil {
		return err
	}
	first := kgo.AbortingFirstErrPromise(s.Client())
	for _, o := range orders {
		s.Produce(ctx, &kgo.Record{Topic: output, Value: fmt.Appendf(nil, "invoice for %s", o.Value)}, first.Promise())
	}
	if err := w.saveIdentity(ctx, s.Client()); err != nil {
		return err
	}
	committed, err := s.End(ctx, kgo.TransactionEndTry(first.Err() == nil))
	if committed {
		w.mu.Lock()
		w.committed++
		w.mu.Unlock()
	}
	return err
}

func (w *worker) saveIdentity(ctx context.Context, c *kgo.Client) (err error) {
	var now identity
	now.member, now.generation = c.GroupMetadata()
	now.producer, now.epoch, err = c.ProducerID(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = now
	return err
}

func (w *worker) dial(ctx context.Context, network, address string) (net.Conn, error) {
	select {
	case <-w.dead:
		return nil, net.ErrClosed
	default:
	}
	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conns = append(w.conns, c)
	return &workerConn{c, w}, nil
}

// workerConn is a connection that closes when its worker dies.
type workerConn struct {
	net.Conn
	worker *worker
}

// Write lets the worker die just before it sends an EndTxn request. The client writes each request with one call.
func (c *workerConn) Write(b []byte) (int, error) {
	const size = 4
	if len(b) >= size+2 && kmsg.Key(binary.BigEndian.Uint16(b[size:])) == kmsg.EndTxn && c.worker.dieIfDue() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

// dieIfDue lets the worker die just before it ends its last transaction, and reports whether the worker is dead. All
// connections of a dead worker are closed at once, as if its process had been killed.
func (w *worker) dieIfDue() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dieAt == 0 || w.committed+1 < w.dieAt {
		return false
	}
	select {
	case <-w.dead:
		return true
	default:
	}
	close(w.dead)
	w.end()
	for _, c := range w.conns {
		_ = c.Close() // the kernel does this for a dead process
	}
	return true
}

// state returns the number of committed transactions and the worker's latest identity.
func (w *worker) state() (committed int, last identity, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.committed, w.last, w.failed
}

// membership returns the worker's current member id and generation.
func (w *worker) membership() (member string, generation int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.session == nil {
		return "", -1
	}
	return w.session.Client().GroupMetadata()
}

func (w *worker) stop() {
	w.end()
	w.done.Wait()
}
