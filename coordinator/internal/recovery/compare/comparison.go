package compare

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// Options are the parts of the node that a Comparison uses. coordinator.Options describes them.
type Options struct {
	Shards   shards.Txns
	Versions *upgrade.Versions
	Brokers  marker.Brokers
	Markers  *marker.Sender
	Log      zerolog.Logger
	Config   func() *txn.Config
	// Until returns how much of a retention period is left, given the period's end and its length. Jumps of the clock do not
	// count as elapsed time.
	Until func(end time.Time, retention time.Duration) time.Duration

	PreviousEpoch int32
	Failover      bool
}

// Comparison delays all transactions until kcoord has compared its logged transactions with the producers' state at the brokers.
// It is safe for concurrent use.
type Comparison struct {
	o        Options
	restored []atomic.Int64  // by shard: the log's end at the latest restore
	retiring sync.Mutex      // held by RetireProducers
	noted    atomic.Bool     // true once RetireProducers has handled a restore in this run
	proof    string          // the evidence of a restore; kept for retries, because retiring the producer ids destroys the evidence
	froze    chan struct{}   // RetireProducers signals it, so that Run resolves the restored transactions
	surveyor marker.Surveyor // nil: the brokers cannot be asked

	hasSearched atomic.Bool // true once all transactions in doubt are stored: see SearchDoubts
	deciding    sync.Mutex  // held while the transactions in doubt change

	unwritten        unwrittenLog
	unwrittenChanged chan struct{} // gets a signal if an unwritten marker may be due
	sent             sentMarkers

	known   atomic.Bool // true once the comparison is done, and transactions are served
	mu      sync.Mutex
	waiting []func(error)
	closed  bool
}

// New returns a Comparison that knows where the logs ended at the latest restore. Call it before a shard opens.
func New(o Options) *Comparison {
	c := &Comparison{o: o, restored: make([]atomic.Int64, len(o.Shards)), froze: make(chan struct{}, 1), surveyor: marker.SurveyorOf(o.Brokers)}
	c.unwrittenChanged, c.sent.byName = make(chan struct{}, 1), map[string]*sentMarker{}
	c.known.Store(c.surveyor == nil)
	c.hasSearched.Store(len(o.Versions.Restored()) == 0)
	for id, end := range o.Versions.Restored() {
		if i := int(id - shards.FirstTxn); i >= 0 && i < len(o.Shards) {
			c.restored[i].Store(int64(end))
		}
	}
	return c
}

// Open reads the stored list of partitions that still need transaction markers. Call it before a shard opens. When ctx ends,
// later writes to this list no longer wait for the disk.
func (c *Comparison) Open(ctx context.Context, backend storage.Backend) error {
	return c.unwritten.open(ctx, backend)
}

// IsDone reports whether transactions are served.
func (c *Comparison) IsDone() bool { return c.known.Load() }

// RestoredBefore returns the end of a shard's log at the latest restore.
func (c *Comparison) RestoredBefore(shard int) storage.Offset {
	return storage.Offset(c.restored[shard].Load())
}

// hasRestore reports whether any shard has records from before a restore.
func (c *Comparison) hasRestore() bool {
	for i := range c.restored {
		if c.restored[i].Load() > 0 {
			return true
		}
	}
	return false
}

// After calls f(nil) as soon as the logs have been compared with the brokers, so that transactions may be served. If the brokers
// do not answer, f gets an error that wraps shard.ErrLoading.
func (c *Comparison) After(f func(error)) {
	c.mu.Lock()
	known, closed := c.known.Load(), c.closed
	if !known && !closed {
		c.waiting = append(c.waiting, f)
	}
	c.mu.Unlock()
	switch {
	case known:
		f(nil)
	case closed:
		f(shard.ErrFailed)
	}
}

// release calls all waiting functions with err. If err is nil, transactions are served from now on.
func (c *Comparison) release(err error) {
	c.mu.Lock()
	c.known.Store(err == nil)
	c.closed = errors.Is(err, shard.ErrFailed)
	waiting := c.waiting
	c.waiting = nil
	c.mu.Unlock()
	for _, f := range waiting {
		f(err)
	}
}

// RetireProducers implements coordinator.Node.RetireProducers.
func (c *Comparison) RetireProducers(reason string) error {
	c.retiring.Lock()
	defer c.retiring.Unlock()
	defer wait.Signal(c.froze)
	ends := map[storage.ShardID]storage.Offset{}
	for i, s := range c.o.Shards {
		err := s.Reopen(func(end storage.Offset) {
			c.restored[i].Store(int64(end))
			ends[shards.FirstTxn+storage.ShardID(i)] = end
		})
		if err != nil {
			return err
		}
	}
	for _, m := range c.unwritten.all(markerDue) {
		if err := c.unwritten.put(m.as(markerRestored, m.Topics)); err != nil {
			return err
		}
	}
	if err := c.o.Versions.NoteRestore(ends); err != nil {
		return err
	}
	c.noted.Store(true)
	c.hasSearched.Store(false)
	if !c.hasRestore() {
		c.o.Log.Info().Str("audit", "restore").Str("found", reason).Msg("the restored log has no transactional ids")
		return nil
	}
	c.o.Log.Warn().Str("audit", "restore").Str("found", reason).
		Msg("the log does not match the brokers' partitions: all existing transactional producers are fenced")
	return nil
}

// Run compares the logs with the brokers, and then lets the waiting transactions proceed. After that it has two tasks, until the
// context ends. It resolves the restored transactions that still wait for an answer from their partitions. And it watches for
// missing partitions to return.
func (c *Comparison) Run(ctx context.Context) {
	if !c.known.Load() && !c.awaitBrokers(ctx) {
		return
	}
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() { c.followMissing(ctx) })
	for {
		var retry <-chan time.Time
		if !c.resolveFrozen(ctx) {
			retry = time.After(surveyRetry)
		}
		select {
		case <-retry:
		case <-c.froze:
		case <-ctx.Done():
			return
		}
	}
}

// surveyRetry is the pause before the brokers are asked again.
const surveyRetry = time.Second

// awaitBrokers repeats the comparison until it succeeds. It returns false if the context ends first.
func (c *Comparison) awaitBrokers(ctx context.Context) bool {
	for logged := false; ; logged = true {
		err := c.compare(ctx)
		if err == nil {
			break
		}
		if !logged && ctx.Err() == nil {
			c.o.Log.Warn().Err(err).Msg("transactions wait until the brokers can be asked for their producers")
		}
		c.release(fmt.Errorf("%w: %w", shard.ErrLoading, err))
		if wait.Sleep(ctx, surveyRetry) != nil {
			c.release(shard.ErrFailed)
			return false
		}
	}
	c.release(nil)
	// The shards have delayed their transaction markers during the comparison, so let them continue. Errors need no handling: a
	// shard that fails now sends its markers when it opens again.
	c.o.Shards.DoAll(txn.Resume{}, func([]txn.Response, error) {})
	return true
}
