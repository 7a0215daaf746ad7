package wait

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestBatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Batcher[int, []int]
		var callers sync.WaitGroup
		release, got := make(chan struct{}), make([][]int, 4)
		for i := range got {
			callers.Go(func() {
				got[i], _ = b.Do(i, func(in []int) []int {
					if in[0] == 0 {
						<-release
					}
					return slices.Clone(in)
				})
			})
			synctest.Wait()
		}
		if out, _ := b.Do(4, nil); len(out) != 4 { // the first batch still hangs
			t.Errorf("the last caller got %v", out)
		}
		close(release)
		callers.Wait()
		if text := fmt.Sprint(got); text != "[[0] [1 2 3 4] [1 2 3 4] [1 2 3 4]]" {
			t.Errorf("the callers got %s", text)
		}
	})
}

func TestBatcherAfterPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Batcher[int, error]
		release := make(chan struct{})
		defer close(release)
		go b.Do(0, func([]int) error { <-release; return nil })
		synctest.Wait()
		go func() {
			defer func() { _ = recover() }()
			b.Do(1, func([]int) error { panic("bug") })
		}()
		synctest.Wait()
		if _, ok := b.Do(2, nil); ok {
			t.Error("a batch without a result counts as a success")
		}
	})
}

func TestBatchEndsWithItsLastCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Batcher[int, error]
		began, ran := time.Now(), make(chan string, 3)
		run := func(ctx context.Context, in []int) error {
			<-ctx.Done()
			ran <- fmt.Sprint(in, time.Since(began))
			return ctx.Err()
		}
		var callers sync.WaitGroup
		for i := 1; i <= 3; i++ {
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*time.Second)
				defer cancel()
				out, err := b.Await(ctx, i, run)
				if waited := time.Since(began); errors.Join(out, err) == nil || waited != time.Duration(i)*time.Second {
					t.Errorf("caller %d has waited for %s: %v, %v", i, waited, out, err)
				}
			})
			synctest.Wait()
		}
		callers.Wait()
		if got := <-ran + ", " + <-ran; got != "[1] 1s, [2 3] 3s" {
			t.Errorf("the runs were %s", got)
		}
	})
}
