package wait

import (
	"sync"
	"time"
)

// batchPatience limits the wait for the previous batch, which may hang.
const batchPatience = 50 * time.Millisecond

// Batcher lets concurrent callers share one run of a function. A run begins after all of its callers have arrived, so its
// result is as fresh as that of a caller's own run. A lone caller does not wait. The zero value is ready for use.
type Batcher[In, Out any] struct {
	mu     sync.Mutex
	latest *batch[In, Out]
}

type batch[In, Out any] struct {
	in       []In
	hasBegun bool // guarded by Batcher.mu

	done      chan struct{}
	out       Out
	hasResult bool
}

// Do adds an input to the next batch, and returns the batch's result. The first caller of a batch runs its own function
// for all of them. The second result is false if that function has panicked.
func (b *Batcher[In, Out]) Do(in In, run func([]In) Out) (_ Out, ok bool) {
	b.mu.Lock()
	previous := b.latest
	if previous != nil && !previous.hasBegun {
		previous.in = append(previous.in, in)
		b.mu.Unlock()
		<-previous.done
		return previous.out, previous.hasResult
	}
	own := &batch[In, Out]{in: []In{in}, done: make(chan struct{})}
	b.latest = own
	b.mu.Unlock()
	if previous != nil {
		select {
		case <-previous.done:
		case <-time.After(batchPatience):
		}
	}
	b.mu.Lock()
	own.hasBegun = true
	b.mu.Unlock()
	defer b.end(own)
	own.out, own.hasResult = run(own.in), true
	return own.out, true
}

func (b *Batcher[In, Out]) end(own *batch[In, Out]) {
	close(own.done)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.latest == own {
		b.latest = nil // frees the result
	}
}
