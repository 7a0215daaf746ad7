//go:build kafka

package libraries

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	partitions = 4
	first      = 1000
	more       = 100
)

// job is one run of the job.
type job struct {
	address  string
	name     string // of the topic and the group
	protocol rig.Protocol
}

// library runs the steps of the job with one client library for Go.
type library interface {
	createTopic(ctx context.Context) error
	// produce writes one record for each number from lo to hi-1. The partitions take turns.
	produce(ctx context.Context, lo, hi int) error
	// consume joins the group, and consumes and commits records until ctx ends. Then it leaves the group. It calls the
	// function assigned with the number of its partitions, and the function note with the number in each record.
	consume(ctx context.Context, assigned, note func(int)) error
	committed(ctx context.Context) (total int64, err error)
	close()
}

func runSteps(ctx context.Context, l library) error {
	if err := l.createTopic(ctx); err != nil {
		return fmt.Errorf("creating the topic: %w", err)
	}
	if _, err := group(ctx, l, 2, 0, first); err != nil {
		return fmt.Errorf("two members: %w", err)
	}
	lowest, err := group(ctx, l, 1, first, first+more)
	if err != nil {
		return fmt.Errorf("joining again: %w", err)
	}
	if lowest != first {
		return fmt.Errorf("record %d was read again", lowest)
	}
	total, err := l.committed(ctx)
	if err == nil && total != first+more {
		err = fmt.Errorf("the offsets add up to %d", total)
	}
	return err
}

// watch holds what the members have reported.
type watch struct {
	mu     sync.Mutex
	has    map[int]int // number of partitions by member
	seen   map[int]bool
	moved  chan struct{} // signals a change
	lowest int
}

func (w *watch) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
	select {
	case w.moved <- struct{}{}:
	default:
	}
}

// until waits until a condition is true.
func (w *watch) until(ctx context.Context, what string, holds func() bool) error {
	for {
		w.mu.Lock()
		ok := holds()
		w.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-w.moved:
		case <-ctx.Done():
			return fmt.Errorf("timed out before %s: %d records, partitions %v", what, len(w.seen), w.has)
		}
	}
}

// group lets members join, produces the numbers from lo to hi-1, and waits until all were consumed. It returns the
// lowest consumed number.
func group(ctx context.Context, l library, members, lo, hi int) (lowest int, err error) {
	consuming, enough := context.WithCancel(ctx)
	defer enough()
	w := &watch{has: map[int]int{}, seen: map[int]bool{}, moved: make(chan struct{}, 1), lowest: hi}
	var all sync.WaitGroup
	failed := make([]error, members)
	for i := range members {
		assigned := func(n int) { w.change(func() { w.has[i] = n }) }
		note := func(n int) { w.change(func() { w.seen[n], w.lowest = true, min(w.lowest, n) }) }
		all.Go(func() {
			if failed[i] = l.consume(consuming, assigned, note); failed[i] != nil {
				enough()
			}
		})
	}
	err = w.until(consuming, "the partitions were balanced", func() bool {
		for i := range members {
			if w.has[i] != partitions/members {
				return false
			}
		}
		return true
	})
	if err == nil {
		err = l.produce(ctx, lo, hi)
	}
	if err == nil {
		err = w.until(consuming, "all records were consumed", func() bool { return len(w.seen) == hi-lo })
	}
	enough()
	all.Wait()
	return w.lowest, errors.Join(append(failed, err)...)
}
