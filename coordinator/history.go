package coordinator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// A log that was restored from a backup lacks all later transactions, and its epochs are outdated: see txn.Retire.
// kcoord's own commands leave a note of the restore, but a volume snapshot does not. So kcoord asks the brokers
// at each start whether they have seen later epochs. Transactions wait for the answer.

// comparison stores whether the logs of transactional ids were found to be complete.
type comparison struct {
	restored []atomic.Int64  // by shard: the log's end at the latest restore
	retiring sync.Mutex      // held by RetireProducers
	noted    atomic.Bool     // a restore was found since the start
	proof    string          // kept for the next attempt, because retiring an id removes the proof
	froze    chan struct{}   // gets a signal after RetireProducers
	surveyor marker.Surveyor // nil: the brokers cannot be asked

	wasRestored bool // at this start or an earlier one

	known   atomic.Bool // transactions are served
	mu      sync.Mutex
	waiting []func(error)
	closed  bool
}

// hasRestore reports whether any shard has records from before a restore.
func (h *comparison) hasRestore() bool {
	for i := range h.restored {
		if h.restored[i].Load() > 0 {
			return true
		}
	}
	return false
}

// This method calls f(nil) as soon as transactions are served. If the brokers do not answer, f gets an error that wraps
// ErrLoading.
func (h *comparison) after(f func(error)) {
	h.mu.Lock()
	known, closed := h.known.Load(), h.closed
	if !known && !closed {
		h.waiting = append(h.waiting, f)
	}
	h.mu.Unlock()
	switch {
	case known:
		f(nil)
	case closed:
		f(ErrNotCoordinator)
	}
}

// release calls all waiting functions with err. If err is nil, transactions are served from now on.
func (h *comparison) release(err error) {
	h.mu.Lock()
	h.known.Store(err == nil)
	h.closed = errors.Is(err, ErrNotCoordinator)
	waiting := h.waiting
	h.waiting = nil
	h.mu.Unlock()
	for _, f := range waiting {
		f(err)
	}
}

// openHistory reads the notes about earlier restores, and starts to ask the brokers.
func (n *Node) openHistory() error {
	n.history.surveyor, n.history.froze = marker.SurveyorOf(n.o.Brokers), make(chan struct{}, 1)
	n.history.known.Store(n.history.surveyor == nil)
	for id, end := range n.Versions.Restored() {
		if i := int(id - TxnShards); i >= 0 && i < len(n.txns) {
			n.history.restored[i].Store(int64(end))
		}
	}
	if r, can := n.o.Backend.(storage.Restorer); can {
		restored, err := r.Restored()
		if err == nil && restored {
			if err = n.beginAfterRestore(); err == nil {
				err = r.ForgetRestore()
			}
		}
		if err != nil {
			return fmt.Errorf("handling a restored log: %w", err)
		}
	}
	n.history.wasRestored = len(n.Versions.Restored()) > 0
	n.done.Go(n.checkHistory)
	return nil
}

// RetireProducers retires all producer ids that are in the logs now. This is necessary if the logs do not match the
// brokers' partitions, for example after a restore from a backup. reason is logged.
func (n *Node) RetireProducers(reason string) error {
	n.history.retiring.Lock()
	defer n.history.retiring.Unlock()
	defer wait.Signal(n.history.froze)
	ends := map[storage.ShardID]storage.Offset{}
	for i, s := range n.txns {
		err := s.Reopen(func(end storage.Offset) {
			n.history.restored[i].Store(int64(end))
			ends[TxnShards+storage.ShardID(i)] = end
		})
		if err != nil {
			return err
		}
	}
	if err := n.Versions.NoteRestore(ends); err != nil {
		return err
	}
	n.history.noted.Store(true)
	n.o.Log.Warn().Str("audit", "restore").Str("found", reason).
		Msg("the log does not match the brokers' partitions: all existing transactional producers are fenced")
	return nil
}

// checkHistory releases the waiting transactions when the brokers have answered. Then it resolves frozen transactions
// until the node is closed.
func (n *Node) checkHistory() {
	ctx := n.ctx
	if !n.history.known.Load() && !n.awaitBrokers(ctx) {
		return
	}
	for {
		var retry <-chan time.Time
		if !n.resolveFrozen(ctx) {
			retry = time.After(surveyRetry)
		}
		select {
		case <-retry:
		case <-n.history.froze:
		case <-n.ctx.Done():
			return
		}
	}
}

// surveyRetry is the pause before the brokers are asked again.
const surveyRetry = time.Second

// awaitBrokers repeats the comparison until it succeeds. It returns false if the node is closed first.
func (n *Node) awaitBrokers(ctx context.Context) bool {
	for logged := false; ; logged = true {
		err := n.compareHistory(ctx)
		if err == nil {
			break
		}
		if !logged && ctx.Err() == nil {
			n.o.Log.Warn().Err(err).Msg("transactions wait until the brokers can be asked for their producers")
		}
		n.history.release(fmt.Errorf("%w: %w", ErrLoading, err))
		if wait.Sleep(n.ctx, surveyRetry) != nil {
			n.history.release(ErrNotCoordinator)
			return false
		}
	}
	n.history.release(nil)
	// The shards have also delayed their markers. If a shard fails now, it sends its markers when it opens again.
	n.EachTxn(txn.Resume{}, func([]txn.Response, error) {})
	return true
}

// askTxn sends a request to the shard of its transactional id, even before transactions are served.
func askTxn[T txn.Response](n *Node, req txn.Request) (T, error) {
	id, _ := req.Entity()
	return ask[T](n.txns[ShardOf(id, len(n.txns))], req)
}
