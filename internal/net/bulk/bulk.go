// Package bulk lends the large buffers with which one system call moves many TLS records.
//
// A connection holds a buffer only while it has bytes to pass on, and never while it waits for its source. But a peer that does
// not read can keep a buffer in use for long. So the buffers have a limit for the whole process. Nobody waits for a buffer: a
// connection that gets none only needs more system calls.
package bulk

import (
	"sync"
	"sync/atomic"
)

const (
	// Size is the size of each buffer.
	Size = 256 << 10
	// MaxBytes is the default limit of all buffers together.
	MaxBytes = 64 << 20
)

// Buffer is not cleared between uses, so it may still contain the bytes of its previous user.
type Buffer [Size]byte

var (
	idle = sync.Pool{New: func() any { return new(Buffer) }}
	// lent is the size of all buffers in use, and limit is its maximum, both in bytes.
	lent, limit atomic.Int64
)

func init() { Limit(MaxBytes) }

// Limit sets how many bytes all lent buffers may have together.
func Limit(bytes int64) { limit.Store(bytes) }

// Lent returns the bytes of all buffers that are in use.
func Lent() int64 { return lent.Load() }

// Take returns a buffer, or nil if the limit is reached.
func Take() *Buffer {
	for {
		before := lent.Load()
		if before+Size > limit.Load() {
			return nil
		}
		if lent.CompareAndSwap(before, before+Size) {
			return idle.Get().(*Buffer)
		}
	}
}

// Release lets another connection use the buffer.
func (b *Buffer) Release() {
	idle.Put(b)
	lent.Add(-Size)
}
