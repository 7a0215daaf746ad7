// Package splice moves bytes between TCP sockets without copying them into the process. It works only on Linux.
//
// splice(2) needs a pipe, which takes two file descriptors. Package net splices too, but keeps its idle pipes until the
// garbage collector closes them, so their number has no limit. This package limits all of its pipes, idle or not.
// It also holds no pipe while it waits for the source, so silent senders cannot use them up.
package splice

import "sync"

// MaxPipes is the default limit of pipes. Each holds up to 1 MiB of the kernel's memory while its destination is slow.
const MaxPipes = 32

// Pipe holds bytes on their way from one socket to another.
type Pipe struct {
	readEnd, writeEnd int
	held              int // bytes in the pipe
}

// Len returns the number of bytes in the pipe.
func (p *Pipe) Len() int { return p.held }

// pool holds the idle pipes, and counts all open ones. It is global, because the limit of open files applies to the whole
// process.
var pool = struct {
	sync.Mutex
	idle        []*Pipe
	open, limit int
}{limit: MaxPipes}

// Limit sets the highest number of pipes. Pipes beyond it are closed as soon as they are idle.
func Limit(pipes int) {
	pool.Lock()
	defer pool.Unlock()
	for _, p := range pool.idle {
		p.close()
	}
	pool.idle, pool.open, pool.limit = nil, pool.open-len(pool.idle), pipes
}

// take returns an empty pipe, or nil if there is none.
func take() (p *Pipe) {
	pool.Lock()
	defer pool.Unlock()
	if last := len(pool.idle) - 1; last >= 0 {
		p, pool.idle = pool.idle[last], pool.idle[:last]
	} else if pool.open < pool.limit {
		if p = openPipe(); p != nil {
			pool.open++
		}
	}
	return p
}

// release returns a pipe to the pool. It closes the pipe instead if there are too many pipes, or if the pipe still holds bytes,
// which must not reach another connection.
func (p *Pipe) release() {
	pool.Lock()
	defer pool.Unlock()
	if p.held > 0 || pool.open > pool.limit {
		p.close()
		pool.open--
		return
	}
	pool.idle = append(pool.idle, p)
}
