package wait

import (
	"context"
	"time"
)

// Sleep waits for a time, or until the context ends. It returns the context's error.
func Sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// Backoff is the pause between two attempts.
type Backoff struct{ Pause, Max time.Duration }

// Sleep waits for Pause, and doubles it up to Max. It returns the context's error.
func (b *Backoff) Sleep(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// Next returns the current Pause, and doubles it up to Max for the next call. Unlike Sleep, it does not wait.
func (b *Backoff) Next() time.Duration {
	pause := b.Pause
	b.Pause = min(2*pause, b.Max)
	return pause
}

// Signal wakes the reader of a channel with a buffer of one. It never blocks, so several signals may arrive as one.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Reply runs the function call, and waits for its result. That function must pass the result to its callback reply exactly once,
// and may do so asynchronously. If the context ends first, Reply returns, but does not cancel the work.
func Reply[T any](ctx context.Context, call func(reply func(T, error))) (T, error) {
	var result struct {
		value T
		err   error
	}
	done := make(chan struct{})
	call(func(value T, err error) {
		result.value, result.err = value, err
		close(done)
	})
	select {
	case <-done:
		return result.value, result.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}
