package writebehind

import (
	"sync"
	"sync/atomic"
)

// change is a call of the underlying file system.
type change struct {
	bytes int64 // the memory that the change takes while it is queued
	run   func() error
}

// queue runs changes in their order. After a failure it runs no more of them.
type queue struct {
	o        Options
	hasEnded atomic.Bool // all changes have run, and no more are queued

	mu          sync.Mutex
	progress    sync.Cond
	changes     []change // the first one is running
	bytes       int64
	added, done int64
	err         error
}

// do queues a change to the file system. Once the queue is no longer in use (hasEnded), do runs the change directly.
func (q *queue) do(size int, run func() error) error {
	const overhead = 128
	isQueued, err := q.add(change{int64(size) + overhead, run})
	if isQueued || err != nil {
		return err
	}
	return run()
}

func (q *queue) add(c change) (isQueued bool, err error) {
	if q.hasEnded.Load() {
		return false, nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.bytes > q.o.MaxBytes && q.err == nil {
		q.progress.Wait()
	}
	if len(q.changes) == 0 && !q.o.IsNeeded() {
		q.hasEnded.Store(true)
	}
	if q.err != nil || q.hasEnded.Load() {
		return false, q.err
	}
	q.changes, q.bytes, q.added = append(q.changes, c), q.bytes+c.bytes, q.added+1
	if len(q.changes) == 1 {
		go q.drain()
	}
	return true, nil
}

// drain runs the queued changes in order, until one fails. The failed change stays in the queue, so the queue never becomes
// empty. That keeps hasEnded false, so that later changes cannot bypass the queue.
func (q *queue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.changes) > 0 && q.err == nil {
		c := q.changes[0]
		q.mu.Unlock()
		err := c.run()
		if err != nil {
			q.o.Failed(err)
		}
		q.mu.Lock()
		q.err = err
		if err == nil {
			q.changes[0] = change{}
			q.changes, q.bytes, q.done = q.changes[1:], q.bytes-c.bytes, q.done+1
		}
		q.progress.Broadcast()
	}
}

// wait waits for the changes that are queued now.
func (q *queue) wait() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for last := q.added; q.done < last && q.err == nil; {
		q.progress.Wait()
	}
	return q.err
}

func (q *queue) end() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.changes) > 0 && q.err == nil {
		q.progress.Wait()
	}
	q.hasEnded.Store(q.err == nil)
	return q.err
}
