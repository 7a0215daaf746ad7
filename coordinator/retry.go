package coordinator

import (
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/internal/recovery/drain"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// maxRetryTime limits how long the first request of a transaction waits until the previous transaction is complete. The
// markers of the previous transaction usually take a millisecond or two. Without the wait, the client would get
// CONCURRENT_TRANSACTIONS and retry after 20 ms or more. For a short transaction, that is a long delay.
const maxRetryTime = 100 * time.Millisecond

// maxLookTime extends a request's deadline while kcoord checks for records that arrived after their transaction's marker. Waiting
// is better than an error, because some client libraries hardly retry.
const maxLookTime = 3 * time.Second

// retryQueue holds requests that got CONCURRENT_TRANSACTIONS. A request is retried as soon as the previous transaction might have
// completed, or when its wait times out.
type retryQueue struct {
	// wakeups counts the calls of runAll for each hash of a transactional id. A hash collision only causes an extra retry.
	wakeups [4096]atomic.Uint32

	mu     sync.Mutex
	byID   map[string][]*retry // by transactional id
	closed bool
}

type retry struct {
	run   func()
	timer *time.Timer
}

var wakeupSeed = maphash.MakeSeed()

func (q *retryQueue) wakeupsOf(id string) *atomic.Uint32 {
	return &q.wakeups[maphash.String(wakeupSeed, id)%uint64(len(q.wakeups))]
}

// add queues the function run, unless the queue is closed. The queue calls run exactly once: in runAll, in close, or when the
// time after has passed.
//
// The caller must read the id's wakeup count before it sends the request, and pass it as wakeups. If runAll has raised the count
// since then, the refusal of the request may be out of date. In that case add calls run at once.
func (q *retryQueue) add(id string, wakeups uint32, after time.Duration, run func()) (isAccepted bool) {
	q.mu.Lock()
	if !q.closed && q.wakeupsOf(id).Load() != wakeups {
		q.mu.Unlock()
		run()
		return true
	}
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	if q.byID == nil {
		q.byID = map[string][]*retry{}
	}
	r := &retry{run: run}
	q.byID[id] = append(q.byID[id], r)
	r.timer = time.AfterFunc(after, func() {
		if q.remove(id, r) {
			run()
		}
	})
	return true
}

func (q *retryQueue) remove(id string, r *retry) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.byID[id], r)
	if i < 0 {
		return false
	}
	q.byID[id] = slices.Delete(q.byID[id], i, i+1)
	if len(q.byID[id]) == 0 {
		delete(q.byID, id)
	}
	return true
}

// runAll runs the queued requests of a transactional id immediately.
func (q *retryQueue) runAll(id string) {
	q.mu.Lock()
	q.wakeupsOf(id).Add(1)
	all := q.byID[id]
	delete(q.byID, id)
	q.mu.Unlock()
	for _, r := range all {
		r.timer.Stop()
		r.run()
	}
}

// close runs all queued requests. Afterwards the queue accepts no more requests.
func (q *retryQueue) close() {
	q.mu.Lock()
	q.closed = true
	byID := q.byID
	q.byID = nil
	q.mu.Unlock()
	for _, all := range byID {
		for _, r := range all {
			r.timer.Stop()
			r.run()
		}
	}
}

// txnWithRetry sends a request, and repeats it while the producer's previous transaction is not complete. It normally gives up at
// the time until. But a write that DrainWrites holds back keeps waiting, because refusals would use up the producer's retries.
func (n *Node) txnWithRetry(req txn.Request, until time.Time, reply func(txn.Response, error)) {
	id, _ := req.Entity()
	wakeups := n.retries.wakeupsOf(id).Load()
	n.txnShard(req).Do(req, func(resp txn.Response, err error) {
		var limit time.Duration
		switch {
		case errors.Is(err, drain.ErrHeld):
			limit = maxRetryTime
		case err == nil && isConcurrent(resp) && n.looker.IsLooking(id):
			limit = min(time.Until(until.Add(maxLookTime)), maxRetryTime)
		case err == nil && isConcurrent(resp):
			limit = min(time.Until(until), maxRetryTime)
		}
		if limit <= 0 {
			reply(n.explainMissing(req, resp), err)
			return
		}
		if !n.retries.add(id, wakeups, limit, func() { n.txnWithRetry(req, until, reply) }) {
			reply(resp, err)
		}
	})
}

// isConcurrent reports whether a response is CONCURRENT_TRANSACTIONS.
func isConcurrent(resp txn.Response) bool {
	code := int16(0)
	switch r := resp.(type) {
	case txn.Result:
		code = r.Code
	case txn.Passage:
		return r.AwaitsLook
	case txn.WriteVerdict:
		code = r.Code
	case *kmsg.AddOffsetsToTxnResponse:
		code = r.ErrorCode
	case *kmsg.AddPartitionsToTxnResponseTransaction:
		if len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 {
			code = r.Topics[0].Partitions[0].ErrorCode
		}
	}
	return code == kerr.ConcurrentTransactions.Code
}
