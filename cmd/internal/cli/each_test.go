package cli

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestEach(t *testing.T) {
	errRefused := errors.New("refused")
	for _, c := range []struct{ items, failing, width, started int }{
		{items: 199, failing: -1, width: 1, started: 199},
		{items: 199, failing: 5, width: 1, started: 6},
		{items: 1000, failing: -1, width: 10, started: 1000},
		{items: 1000, failing: 25, width: 10, started: 30},
		{items: 10_000, failing: 0, width: maxInFlight, started: maxInFlight},
	} {
		synctest.Test(t, func(t *testing.T) {
			items := make([]int, c.items)
			for i := range items {
				items[i] = i
			}
			var mu sync.Mutex
			var started, inFlight, width int
			var used []int
			err := Each("counting", items, func(i int) (int, error) {
				mu.Lock()
				started, inFlight, width = started+1, inFlight+1, max(width, inFlight+1)
				mu.Unlock()
				time.Sleep(time.Second - time.Duration(i%c.width)) // fake time; later calls overtake earlier ones
				mu.Lock()
				defer mu.Unlock()
				inFlight--
				if i == c.failing {
					return i, errRefused
				}
				return i, nil
			}, func(_, result int, _ error) error {
				used = append(used, result)
				return nil
			})
			if width != c.width || started != c.started || !slices.Equal(used, items[:started]) || errors.Is(err, errRefused) != (c.failing >= 0) {
				t.Errorf("%+v: %d calls, %d at once, %d outcomes: %v", c, started, width, len(used), err)
			}
		})
	}
}
