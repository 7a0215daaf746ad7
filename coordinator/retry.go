package coordinator

import (
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/internal/drain"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// maxRetryTime limits how long the first request of a transaction waits until the previous transaction is complete. The
// markers of the previous transaction usually take a millisecond or two. Without the wait, the client would get
// CONCURRENT_TRANSACTIONS and retry after 20 ms or more. For a short transaction, that is a long delay.
const maxRetryTime = 100 * time.Millisecond

// retryQueue holds requests that got CONCURRENT_TRANSACTIONS. They run again when the previous transaction may be
// complete, or when their time is up.
type retryQueue struct {
	mu     sync.Mutex
	byID   map[string]map[*retry]struct{} // by transactional id
	closed bool
}

type retry struct {
	run   func()
	timer *time.Timer
}

// add queues the function run. The queue calls run once: in runAll, in close, or when the given time is over. The
// function cancel removes run from the queue before that. It returns false if run is not in the queue any more. If the
// queue is closed, add returns nil.
func (q *retryQueue) add(id string, after time.Duration, run func()) (cancel func() bool) {
	r := &retry{run: run}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return nil
	}
	if q.byID == nil {
		q.byID = map[string]map[*retry]struct{}{}
	}
	if q.byID[id] == nil {
		q.byID[id] = map[*retry]struct{}{}
	}
	q.byID[id][r] = struct{}{}
	cancel = func() bool { return q.remove(id, r) }
	r.timer = time.AfterFunc(after, func() {
		if cancel() {
			run()
		}
	})
	return cancel
}

func (q *retryQueue) remove(id string, r *retry) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, queued := q.byID[id][r]; !queued {
		return false
	}
	delete(q.byID[id], r)
	if len(q.byID[id]) == 0 {
		delete(q.byID, id)
	}
	r.timer.Stop()
	return true
}

// runAll runs the queued requests of a transactional id immediately.
func (q *retryQueue) runAll(id string) {
	q.mu.Lock()
	all := q.byID[id]
	delete(q.byID, id)
	q.mu.Unlock()
	for r := range all {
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
		for r := range all {
			r.timer.Stop()
			r.run()
		}
	}
}

// txnWithRetry sends a request, and sends it again while the previous transaction is not complete. A write also
// waits for the end of a drain, whatever its time limit, because refusals would use up the producer's retries.
func (n *Node) txnWithRetry(req txn.Request, until time.Time, reply func(txn.Response, error)) {
	n.txnShard(req).Do(req, func(resp txn.Response, err error) {
		id, _ := req.Entity()
		again := func() { n.txnWithRetry(req, until, reply) }
		if errors.Is(err, drain.ErrHeld) && n.retries.add(id, maxRetryTime, again) != nil {
			return
		}
		left := time.Until(until)
		if err != nil || !isConcurrent(resp) || left <= 0 {
			reply(n.explainMissing(req, resp), err)
			return
		}
		cancel := n.retries.add(id, min(left, maxRetryTime), again)
		if cancel == nil {
			reply(resp, err)
			return
		}
		// Try once more, because the transaction may have become complete before the request was in the queue.
		n.txnShard(req).Do(req, func(resp txn.Response, err error) {
			if (err != nil || !isConcurrent(resp)) && cancel() {
				reply(resp, err)
			}
		})
	})
}

// isConcurrent reports whether a response is CONCURRENT_TRANSACTIONS.
func isConcurrent(resp txn.Response) bool {
	code := int16(0)
	switch r := resp.(type) {
	case txn.Result:
		code = r.Code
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
