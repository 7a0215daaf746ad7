package pebblelog

import (
	"sync"
	"time"
)

// maxLazyWait is how long lazy items wait for an item that is not lazy.
const maxLazyWait = 20 * time.Millisecond

// queue passes work to one goroutine. Any goroutine can add items. The worker, which is that goroutine, takes all items
// at once. Call init before use.
type queue[T any] struct {
	mu     sync.Mutex
	wake   sync.Cond
	items  []T
	isDue  bool        // the worker may take the items; false if there are none, or only lazy ones that still wait
	timer  *time.Timer // calls hurry; nil until the first lazy item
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
	q.makeDue()
	q.mu.Unlock()
}

// addLazily adds an item without waking the worker. The worker takes it with the next item that is not lazy, or after
// maxLazyWait.
func (q *queue[T]) addLazily(v T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(q.items, v)
	switch {
	case len(q.items) > 1: // the items are due, or the timer runs
	case q.timer == nil:
		q.timer = time.AfterFunc(maxLazyWait, q.hurry)
	default:
		q.timer.Reset(maxLazyWait)
	}
}

// hurry ends the wait of the lazy items.
func (q *queue[T]) hurry() {
	q.mu.Lock()
	q.makeDue()
	q.mu.Unlock()
}

// makeDue wakes the worker if there are items.
//
// REQUIRES: mu held.
func (q *queue[T]) makeDue() {
	if !q.isDue && len(q.items) > 0 {
		q.isDue = true
		q.wake.Signal()
	}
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
	q.items, q.isDue = empty[:0], false
	if q.timer != nil {
		q.timer.Stop()
	}
	return items, true
}

// await waits until the method take can return immediately.
func (q *queue[T]) await() {
	q.mu.Lock()
	q.wait()
	q.mu.Unlock()
}

// wait waits until items are due. It also returns when the queue is closed or the backend has failed.
//
// REQUIRES: mu held.
func (q *queue[T]) wait() {
	for !q.isDue && !q.closed && q.failed() == nil {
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
