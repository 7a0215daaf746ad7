// Package recvbuf limits the kernel's receive buffers of many sockets together. It works only on Linux.
//
// Linux enlarges the receive buffer of a socket that is read quickly, up to net.ipv4.tcp_rmem, and never shrinks it. When the
// reads stop, the buffer fills up, and a cgroup counts that memory. It is too late to act then: the bytes arrive within
// milliseconds, and the kernel has acknowledged them. So a Budget counts the size of each buffer, whether it is full or not.
//
// A small fixed size would cost CPU on a fast link, and throughput on a distant one. So Linux keeps choosing the sizes, and a Budget
// only stops their growth. It never blocks a read, and closes no connection.
package recvbuf

import (
	"net"
	"sync"
	"sync/atomic"
)

const (
	// Base is the size that each buffer may have outside the budget. It holds about as much as a broker's default send buffer.
	Base = 256 << 10
	// A buffer may grow while it is smaller than 1/share of the unused budget. So a few busy sockets get large buffers, many get
	// smaller ones, and the first ones leave room for later ones.
	share = 8
	// checkBytes is how many bytes are read between two looks at a buffer. Linux enlarges a buffer only during a read, and in
	// proportion to the bytes that were read in one round trip.
	checkBytes = 32 << 10
)

// Budget is the memory by which the buffers of its sockets may exceed Base together. It is safe for concurrent use.
type Budget struct{ unused atomic.Int64 }

// NewBudget returns a Budget of so many bytes.
func NewBudget(bytes int64) *Budget {
	b := &Budget{}
	b.unused.Store(bytes)
	return b
}

// Add returns the Buffer of a socket. The argument socket may be nil.
func (b *Budget) Add(socket *net.TCPConn) *Buffer {
	return &Buffer{budget: b, socket: optionsOf(socket)}
}

// options reads and changes the receive buffer of a socket. All sizes include the kernel's overhead.
type options interface {
	size() int64 // 0 after an error
	// freeze stops the growth of the buffer, or allows it again. It does nothing before Linux 5.14.
	freeze(isFrozen bool)
	// shrink sets the size and stops the growth. Linux lowers the size further if net.core.rmem_max demands it.
	shrink(size int64)
}

// Buffer is the receive buffer of one socket. Only one goroutine at a time may call NoteRead. Any goroutine may call MoveTo
// and Release.
type Buffer struct {
	unchecked int // bytes read since the last look

	mu       sync.Mutex
	budget   *Budget
	socket   options // nil after Release, and if the buffer cannot be controlled
	taken    int64   // from the budget
	isFrozen bool
}

// NoteRead must be called after each read of n bytes, before the caller waits for anything else.
func (b *Buffer) NoteRead(n int) {
	if b.unchecked += n; b.unchecked >= checkBytes {
		b.unchecked = 0
		b.check()
	}
}

func (b *Buffer) check() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.socket == nil {
		return
	}
	before, size := b.taken, b.socket.size()
	unused := b.account(size)
	if unused < 0 && b.taken > before {
		// Undo only the latest step. The peer may already send as much as the earlier size allowed, and a smaller buffer would
		// drop those packets.
		b.socket.shrink(Base + before)
		b.account(b.socket.size())
		b.isFrozen = true
	} else if mustFreeze := size >= Base && size >= unused/share; mustFreeze != b.isFrozen {
		b.socket.freeze(mustFreeze)
		b.isFrozen = mustFreeze
	}
}

// account charges the budget for a buffer of this size, and returns the unused budget. REQUIRES mu.
func (b *Buffer) account(size int64) (unused int64) {
	before := b.taken
	if b.taken = max(size-Base, 0); b.taken == before {
		return b.budget.unused.Load() // the usual case does not write to memory that all connections share
	}
	return b.budget.unused.Add(before - b.taken)
}

// MoveTo makes the buffer count against another budget.
func (b *Buffer) MoveTo(budget *Budget) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.budget.unused.Add(b.taken)
	b.budget = budget
	b.budget.unused.Add(-b.taken)
}

// Release returns the buffer's memory to the budget. Call it when the socket is closed.
func (b *Buffer) Release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.account(0)
	b.socket = nil
}
