// Package stacks lends large stacks to goroutines that mostly wait, and grows the stacks of short-lived goroutines cheaply.
//
// A request grows its goroutine's stack to 16 KiB. With thousands of connections, these stacks would take more memory than
// the groups. A borrowed stack belongs to a coroutine, because switching to one does not involve Go's scheduler.
package stacks

import (
	"iter"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/panics"
)

const (
	maxIdle = 256
	// freeInterval is how often the unused stacks are freed. Each stack counts as a goroutine, so unused stacks would look like a
	// goroutine leak.
	freeInterval = time.Second
)

// Pool lends large goroutine stacks, and keeps the unused ones for reuse. It is safe for concurrent use, and its zero value is
// ready.
type Pool struct {
	mu       sync.Mutex
	idle     []*stack
	isClosed bool
	willFree bool // a timer will call freeIdle
}

type stack struct {
	work   func() error
	resume func() (error, bool)
	stop   func()
}

// Try is like panics.Try, but runs the callback `work` on a stack borrowed from the pool. The callback may block without delaying
// other callers, because the pool creates a new stack whenever none is idle.
func (p *Pool) Try(work func() error) error {
	s := p.take()
	if s == nil {
		s = new(stack)
		s.resume, s.stop = iter.Pull(s.run)
	}
	s.work = work
	err, _ := s.resume()
	s.work = nil
	if !p.keep(s) {
		s.stop()
	}
	return err
}

func (s *stack) run(yield func(error) bool) {
	for {
		if !yield(panics.Try(s.work)) {
			return
		}
	}
}

// take removes the most recently used idle stack from the pool and returns it. It returns nil if no stack is idle.
func (p *Pool) take() (s *stack) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		s, p.idle = p.idle[last], p.idle[:last]
	}
	return s
}

func (p *Pool) keep(s *stack) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed || len(p.idle) >= maxIdle {
		return false
	}
	p.idle = append(p.idle, s)
	if !p.willFree {
		p.willFree = true
		time.AfterFunc(freeInterval, p.freeIdle)
	}
	return true
}

func (p *Pool) freeIdle() {
	p.mu.Lock()
	idle := p.idle
	p.idle, p.willFree = nil, false
	p.mu.Unlock()
	for _, s := range idle {
		s.stop()
	}
}

// Close frees the unused stacks. Each stack that is still in use is freed when its work ends.
func (p *Pool) Close() {
	p.mu.Lock()
	p.isClosed = true
	p.mu.Unlock()
	p.freeIdle()
}
