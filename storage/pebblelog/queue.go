package pebblelog

import "sync"

// queue passes work to one goroutine. Any goroutine can add items. The worker, which is that goroutine, takes all items
// at once. Call init before use.
type queue[T any] struct {
	mu     sync.Mutex
	wake   sync.Cond
	items  []T
	closed bool
	failed func() error
}

// init prepares the queue for use. The function failed returns the backend's failure, or nil. The worker stops after a failure.
func (q *queue[T]) init(failed func() error) {
	q.wake.L = &q.mu
	q.failed = failed
}

func (q *queue[T]) add(v T) {
	q.mu.Lock()
	q.items = append(q.items, v)
	if len(q.items) == 1 {
		q.wake.Signal()
	}
	q.mu.Unlock()
}

// take waits for items and returns all of them. The queue reuses the argument's memory for the next items, so the worker can
// alternate between two slices. take returns false if the backend has failed, or if the queue is closed and has no items.
func (q *queue[T]) take(empty []T) ([]T, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.wait()
	if len(q.items) == 0 || q.failed() != nil {
		return nil, false
	}
	items := q.items
	q.items = empty[:0]
	return items, true
}

// await waits until the method take can return immediately.
func (q *queue[T]) await() {
	q.mu.Lock()
	q.wait()
	q.mu.Unlock()
}

// wait waits for items. It also returns when the queue is closed or the backend has failed.
//
// REQUIRES: mu held.
func (q *queue[T]) wait() {
	for len(q.items) == 0 && !q.closed && q.failed() == nil {
		q.wake.Wait()
	}
}

// close stops the worker when the queue is empty.
func (q *queue[T]) close() {
	q.mu.Lock()
	q.closed = true
	q.wake.Broadcast()
	q.mu.Unlock()
}

func (q *queue[T]) wakeAll() {
	q.mu.Lock()
	q.wake.Broadcast()
	q.mu.Unlock()
}
