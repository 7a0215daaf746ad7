package wait

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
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
