package wait

import (
	"context"
	"sync"
	"time"
)

// Gather is the recommended value of Batcher.Gather if the batched function sends a request to a broker.
const Gather = time.Millisecond

const (
	// batchPatience limits the wait for the previous batch, which may hang.
	batchPatience = 50 * time.Millisecond
	// busyFor is a multiple of Batcher.Gather. It says how long the Batcher stays busy after a batch with several callers. While
	// the Batcher is busy, a new batch waits for more callers.
	busyFor = 20
)

// Batcher lets concurrent callers share one call of a function. The shared call begins after all of its callers have arrived. So
// each caller gets a result that is as fresh as if it had called the function itself. A lone caller is delayed by at most the
// duration Gather. The zero value is ready for use.
type Batcher[In, Out any] struct {
	// Gather is how long a batch waits for more callers. It applies only while calls overlap, and shortly afterwards. Without
	// this wait, a fast function would get only small batches.
	Gather time.Duration

	mu        sync.Mutex
	latest    *batch[In, Out]
	busyUntil time.Time // a batch that is opened before this time waits for more callers
}

type batch[In, Out any] struct {
	// Batcher.mu guards these fields.
	in       []In
	hasBegun bool
	left     int                // callers of Await that no longer wait
	cancel   context.CancelFunc // nil unless the batch has its own goroutine

	done      chan struct{}
	out       Out
	hasResult bool
}

// Do adds an input to the next batch, and returns the batch's result. Every caller passes a function as the argument run, but the
// batch uses only the function of its first caller. It calls that function with the inputs of all callers. The result ok is false
// if the function has panicked.
func (b *Batcher[In, Out]) Do(in In, run func([]In) Out) (_ Out, ok bool) {
	b.mu.Lock()
	own, gather := b.join(in)
	isFirst := len(own.in) == 1
	b.mu.Unlock()
	if isFirst {
		b.run(own, gather, run)
	}
	<-own.done
	return own.out, own.hasResult
}

// Await is like Do, but stops waiting when the caller's context ends. The context passed to run ends when all callers have
// stopped waiting. run must not panic, because it may be called in its own goroutine. Do not use both Do and Await on the same
// Batcher.
func (b *Batcher[In, Out]) Await(ctx context.Context, in In, run func(context.Context, []In) Out) (none Out, _ error) {
	b.mu.Lock()
	own, gather := b.join(in)
	if own.hasBegun { // the batch has begun at once, so no other caller can join it
		b.mu.Unlock()
		b.run(own, nil, func(all []In) Out { return run(ctx, all) })
		return own.out, nil
	}
	if len(own.in) == 1 {
		common, cancel := context.WithCancel(context.Background())
		own.cancel = cancel
		go func() {
			defer cancel()
			b.run(own, gather, func(all []In) Out { return run(common, all) })
		}()
	}
	b.mu.Unlock()
	select {
	case <-own.done:
		return own.out, nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if own.left++; own.left == len(own.in) {
		own.hasBegun = true // close the batch, so that no later caller joins a cancelled run
		own.cancel()
	}
	return none, ctx.Err()
}

// join adds an input to the open batch, or to a new batch. If a new batch cannot begin at once, the result gather is a function
// that waits until the batch can begin. Otherwise gather is nil.
//
// REQUIRES: mu held.
func (b *Batcher[In, Out]) join(in In) (own *batch[In, Out], gather func()) {
	previous := b.latest
	if previous != nil && !previous.hasBegun {
		previous.in = append(previous.in, in)
		return previous, nil
	}
	own = &batch[In, Out]{in: []In{in}, done: make(chan struct{})}
	b.latest = own
	if previous == nil && !time.Now().Before(b.busyUntil) {
		own.hasBegun = true
		return own, nil
	}
	return own, func() {
		time.Sleep(b.Gather)
		if previous != nil {
			select {
			case <-previous.done:
			case <-time.After(batchPatience):
			}
		}
	}
}

func (b *Batcher[In, Out]) run(own *batch[In, Out], gather func(), f func([]In) Out) {
	defer b.end(own)
	if gather != nil {
		gather()
		b.mu.Lock()
		own.hasBegun = true
		b.mu.Unlock()
	}
	own.out, own.hasResult = f(own.in), true
}

func (b *Batcher[In, Out]) end(own *batch[In, Out]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(own.in) > 1 && b.Gather > 0 {
		b.busyUntil = time.Now().Add(busyFor * b.Gather)
	}
	if b.latest == own {
		b.latest = nil // frees the result
	}
	close(own.done)
}
