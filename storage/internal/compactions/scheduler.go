// Package compactions decides when pebble may compact.
package compactions

import (
	"context"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Scheduler lets pebble run one compaction at a time, and none before the first call of Start.
type Scheduler struct {
	db pebble.DBForCompaction // set by Register, before any other call

	mu          sync.Mutex
	started     bool
	isPostponed bool
	closed      bool
	running     bool
	refused     bool           // whether TrySchedule has refused a compaction since acquire last succeeded
	granting    sync.WaitGroup // counts the calls of grant that are using db; Unregister waits for them
	endManual   func()         // cancels the context that UntilPostponed has returned last
}

var (
	_ pebble.CompactionScheduler   = (*Scheduler)(nil)
	_ pebble.CompactionGrantHandle = (*Scheduler)(nil)
)

// Start allows compactions from now on.
func (c *Scheduler) Start() {
	c.mu.Lock()
	c.started = true
	c.mu.Unlock()
	c.grant()
}

// Pause is how long compactions are suspended after one of them has run out of disk space.
const Pause = 5 * time.Second

// Postpone suspends compactions for the duration Pause.
func (c *Scheduler) Postpone() {
	set := func(isPostponed bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.isPostponed = isPostponed
		if isPostponed && c.endManual != nil {
			c.endManual()
		}
	}
	set(true)
	time.AfterFunc(Pause, func() { set(false); c.grant() })
}

// UntilPostponed returns a context for a manual compaction. Postpone cancels this context with the given cause. Otherwise a
// manual compaction could wait indefinitely on a full disk, because pebble runs its automatic compactions first, and repeats them
// until they succeed. Use only one such context at a time.
func (c *Scheduler) UntilPostponed(parent context.Context, cause error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endManual = func() { cancel(cause) }
	if c.isPostponed {
		c.endManual()
	}
	return ctx, func() { cancel(nil) }
}

// grant runs a waiting compaction if possible.
func (c *Scheduler) grant() {
	for again := true; again; {
		if !c.acquire() {
			return
		}
		// mu must not be held here, because pebble locks its own mutex before mu.
		waiting, _ := c.db.GetWaitingCompaction()
		again = !(waiting && c.db.Schedule(c)) && c.release()
		c.granting.Done()
	}
}

// canRun reports whether a compaction may run now.
//
// REQUIRES: mu held.
func (c *Scheduler) canRun() bool {
	return c.started && !c.isPostponed && !c.closed && !c.running
}

// acquire reserves the only compaction slot, and registers that the caller is about to use c.db.
func (c *Scheduler) acquire() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.canRun() {
		return false
	}
	c.running, c.refused = true, false
	c.granting.Add(1)
	return true
}

// release frees the only compaction slot. It reports whether TrySchedule has refused a compaction since acquire last succeeded.
// If so, the caller must call grant again, because pebble does not repeat a refused request.
func (c *Scheduler) release() (refused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = false
	return c.refused
}

// Register implements pebble.CompactionScheduler.
func (c *Scheduler) Register(_ int, db pebble.DBForCompaction) { c.db = db }

// Unregister implements pebble.CompactionScheduler.
func (c *Scheduler) Unregister() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.granting.Wait()
}

// TrySchedule implements pebble.CompactionScheduler.
func (c *Scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.canRun() {
		c.refused = true
		return false, nil
	}
	c.running = true
	return true, c
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. The limit never changes.
func (c *Scheduler) UpdateGetAllowedWithoutPermission() {}

// Started implements pebble.CompactionGrantHandle.
func (c *Scheduler) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (c *Scheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (c *Scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}

// Done implements pebble.CompactionGrantHandle.
func (c *Scheduler) Done() {
	c.release()
	c.grant()
}
