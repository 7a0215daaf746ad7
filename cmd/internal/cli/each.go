package cli

import (
	"cmp"
	"sync"
	"sync/atomic"
)

const (
	itemsPerCall = 100 // for each call in flight; so a command with few groups is sequential
	maxInFlight  = 64
)

// Each makes one call for each item, and passes the outcomes to use in the order of the items. With many items, several
// calls are in flight. After an error of call or use, Each starts no more calls, but still passes on the outcomes of those in
// flight. It returns the first error.
func Each[Item, Result any](items []Item, call func(Item) (Result, error), use func(Item, Result, error) error) (first error) {
	type pending struct {
		item   Item
		result Result
		err    error
		done   sync.WaitGroup
	}
	width := min(max(len(items)/itemsPerCall, 1), maxInFlight)
	var window []*pending
	var hasFailed atomic.Bool
	for {
		for len(items) > 0 && len(window) < width && !hasFailed.Load() {
			p := &pending{item: items[0]}
			items, window = items[1:], append(window, p)
			p.done.Go(func() {
				if p.result, p.err = call(p.item); p.err != nil {
					hasFailed.Store(true)
				}
			})
		}
		if len(window) == 0 {
			return first
		}
		p := window[0]
		window = window[1:]
		p.done.Wait()
		if first = cmp.Or(first, use(p.item, p.result, p.err), p.err); first != nil {
			hasFailed.Store(true)
		}
	}
}
