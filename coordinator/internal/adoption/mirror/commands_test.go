package mirror

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// awaitAll calls Await for groups that arrive one after the other. The second call has the given context.
func (w *world) awaitAll(second context.Context, groups int) []error {
	errs := make([]error, groups)
	var commands sync.WaitGroup
	for i := range errs {
		ctx := w.t.Context()
		if i == 1 {
			ctx = second
		}
		w.put(w.kcoord, fmt.Sprint("g", i), 1)
		commands.Go(func() { errs[i] = w.Await(ctx, fmt.Sprint("g", i)) })
		synctest.Wait()
	}
	commands.Wait()
	return errs
}

func TestCommandsShareBatches(t *testing.T) {
	run(t, "each gets its own result", func(w *world) {
		w.do(func() { w.latency = 10 * time.Millisecond })
		w.put(w.copy, "g5", 99)
		for i, err := range w.awaitAll(w.t.Context(), 10) {
			if i == 5 {
				if !errors.Is(err, ErrBypassed) {
					w.t.Errorf("the bypassed group: %v", err)
				}
				continue
			}
			w.expectError(err, "")
			w.expect(fmt.Sprint("g", i), "", 1)
		}
		if fetches := w.requests[kmsg.OffsetFetch]; fetches != 2 {
			w.t.Errorf("%d fetches, want one for the first group and one for the others", fetches)
		}
	})
	run(t, "the command that runs the batch is cancelled", func(w *world) {
		w.do(func() { w.latency = 10 * time.Millisecond })
		ctx, cancel := context.WithTimeout(w.t.Context(), 15*time.Millisecond)
		defer cancel()
		w.expectError(w.awaitAll(ctx, 3)[2], "")
		w.expect("g2", "", 1)
		w.expectError(w.Flush(w.t.Context(), "g2"), "") // no write is left without a response
	})
}

func TestInterruptedFlushIsNoProblem(t *testing.T) {
	run(t, "the group is mirrored later", func(w *world) {
		w.do(func() { w.latency = 10 * time.Millisecond })
		w.put(w.kcoord, "g", 1)
		ctx, cancel := context.WithCancel(w.t.Context())
		time.AfterFunc(5*time.Millisecond, cancel)
		w.expectError(w.Flush(ctx, "g"), "context canceled")
		if problem := w.Status("g").Problem; problem != "" {
			w.t.Errorf("the mirror reports %q", problem)
		}
		time.Sleep(time.Minute)
		w.expect("g", "", 1)
	})
}
