package cli

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"
)

const (
	itemsPerCall = 100 // Each allows one call in flight per this many items, so a command with few groups is sequential
	maxInFlight  = 64
	smallPlan    = 8 << 10 // in bytes; a larger plan is sent alone
)

// Each runs the function call for each item, and passes the outcomes to the function use, in the order of the items. With many
// items, several calls are in flight. After either function has returned an error, Each starts no more calls, but still passes on
// the outcomes of the calls in flight. It returns the first error. The argument step is the label of the progress display, such
// as "planning".
func Each[Item, Result any](step string, items []Item, call func(Item) (Result, error), use func(Item, Result, error) error) error {
	progress := NewProgress()
	defer progress.Clear()
	progress.Begin(step, int64(len(items)))
	return each(items, widthFor(len(items)), call, func(item Item, result Result, err error) error {
		progress.Add(1)
		return use(item, result, err)
	})
}

func widthFor(items int) int { return min(max(items/itemsPerCall, 1), maxInFlight) }

func each[Item, Result any](items []Item, width int, call func(Item) (Result, error), use func(Item, Result, error) error) (first error) {
	type pending struct {
		item   Item
		result Result
		err    error
		done   sync.WaitGroup
	}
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

// eachPlan is like Each, but a large plan is never in flight together with another one. That limits kcoord's memory. Also, a
// read-only API closes a connection that has several large requests in flight.
func eachPlan[Plan proto.Message, Result any](plans []Plan, call func(Plan) (Result, error), use func(Plan, Result, error) error) error {
	for width := widthFor(len(plans)); len(plans) > 0; {
		n := slices.IndexFunc(plans, func(plan Plan) bool { return proto.Size(plan) > smallPlan })
		if n < 0 {
			n = len(plans)
		}
		n = max(n, 1)
		if err := each(plans[:n], width, call, use); err != nil {
			return err
		}
		plans = plans[n:]
	}
	return nil
}
