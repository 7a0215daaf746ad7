// Package timerheap keeps timers ordered by time. A timer is a value with data, not a closure, so it can be printed,
// moved and removed. Timers with the same time fire in the order in which they were set.
package timerheap

import "time"

// Timer is a timer. The field Of contains the object that the timer belongs to. The zero value is a timer that is not
// set.
type Timer[T any] struct {
	Of T

	when  time.Time
	seq   uint64
	place int // index in the heap plus 1; 0 if not set
}

// Set reports whether the timer is set.
func (t *Timer[T]) Set() bool { return t.place > 0 }

// When returns the time at which the timer is due.
func (t *Timer[T]) When() time.Time { return t.when }

// Before implements Queued.
func (t *Timer[T]) Before(o *Timer[T]) bool {
	if c := t.when.Compare(o.when); c != 0 {
		return c < 0
	}
	return t.seq < o.seq
}

// Place implements Queued.
func (t *Timer[T]) Place() *int { return &t.place }

// Heap is a heap of timers with the earliest one first.
type Heap[T any] struct {
	queue Queue[*Timer[T]]
	seq   uint64
}

// Len returns the number of timers that are set.
func (h *Heap[T]) Len() int { return len(h.queue.Items) }

// First returns the earliest timer, or nil.
func (h *Heap[T]) First() *Timer[T] {
	if h.Len() == 0 {
		return nil
	}
	return h.queue.Items[0]
}

// Set sets a timer, or moves it if it is already set.
func (h *Heap[T]) Set(t *Timer[T], when time.Time) {
	if t.place > 0 && t.when.Equal(when) {
		return
	}
	h.seq++
	t.when, t.seq = when, h.seq
	h.queue.Put(t)
}

// Shift moves all timers by the same duration, for example after a jump of the clock.
func (h *Heap[T]) Shift(by time.Duration) {
	for _, t := range h.queue.Items {
		t.when = t.when.Add(by)
	}
}

// Cancel removes a timer if it is set.
func (h *Heap[T]) Cancel(t *Timer[T]) { h.queue.Remove(t) }
