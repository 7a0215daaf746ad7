package pebblelog

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage/internal/spacefs"
)

// maxCompactionDelay is how long compactions wait after the database is opened. Otherwise they would take half of a
// small machine's CPU while clients wait for their first responses. Pebble's Open would also take hundreds of
// milliseconds longer, because it would wait for the compaction after its first flush. The delay is so short that L0
// does not reach stopWrites sublevels in this time.
const maxCompactionDelay = time.Second

// stopWrites is the number of sublevels in L0 at which pebble stops writes.
const stopWrites = 24

// compactionDelay returns how long compactions wait after a start. If a process keeps ending within this time, every
// start adds a sublevel to L0. So there is no delay if L0 already has at least half as many sublevels as stopWrites.
func (b *Backend) compactionDelay() time.Duration {
	if b.db.Metrics().Levels[0].Sublevels >= stopWrites/2 {
		return 0
	}
	return maxCompactionDelay
}

// compact returns the disk space of a shard's deleted orphans. Pebble itself compacts only after many writes.
func (s *shard) compact() error {
	b := s.b
	for _, prefix := range [][]byte{regionKey(nil, s.id, regionOrphans), shardKey(nil, spaceLog, s.id)} {
		if err := b.compactRange(prefix, prefixEnd(bytes.Clone(prefix))); err != nil && !b.stopping.Load() && !errors.Is(err, spacefs.ErrPostponed) {
			return fmt.Errorf("compact shard %d: %w", s.id, err)
		}
	}
	return nil
}

func (b *Backend) compactRange(from, to []byte) error {
	b.flushing.Lock()
	defer b.flushing.Unlock()
	return b.db.Compact(b.untilClose, from, to, false)
}

// compactionScheduler lets pebble run one compaction at a time, and none before the first call of the method start.
type compactionScheduler struct {
	db pebble.DBForCompaction // set by Register, before any other call

	mu          sync.Mutex
	started     bool
	isPostponed bool
	closed      bool
	running     bool
	refused     bool           // TrySchedule has refused a compaction since the last call of acquire
	granting    sync.WaitGroup // calls of db in the method grant; Unregister waits for them
}

var (
	_ pebble.CompactionScheduler   = (*compactionScheduler)(nil)
	_ pebble.CompactionGrantHandle = (*compactionScheduler)(nil)
)

// start allows compactions from now on.
func (c *compactionScheduler) start() {
	c.mu.Lock()
	c.started = true
	c.mu.Unlock()
	c.grant()
}

// postponement is the pause after a compaction has found no room.
const postponement = 5 * time.Second

func (c *compactionScheduler) postpone() {
	set := func(isPostponed bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.isPostponed = isPostponed
	}
	set(true)
	time.AfterFunc(postponement, func() { set(false); c.grant() })
}

// grant runs a waiting compaction if possible.
func (c *compactionScheduler) grant() {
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
func (c *compactionScheduler) canRun() bool {
	return c.started && !c.isPostponed && !c.closed && !c.running
}

// acquire reserves the only compaction slot, and registers a call of db.
func (c *compactionScheduler) acquire() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.canRun() {
		return false
	}
	c.running, c.refused = true, false
	c.granting.Add(1)
	return true
}

// release frees the compaction slot. It reports whether TrySchedule has refused a compaction meanwhile. Pebble does not
// ask again for that one.
func (c *compactionScheduler) release() (refused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = false
	return c.refused
}

// Register implements pebble.CompactionScheduler.
func (c *compactionScheduler) Register(_ int, db pebble.DBForCompaction) { c.db = db }

// Unregister implements pebble.CompactionScheduler.
func (c *compactionScheduler) Unregister() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.granting.Wait()
}

// TrySchedule implements pebble.CompactionScheduler.
func (c *compactionScheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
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
func (c *compactionScheduler) UpdateGetAllowedWithoutPermission() {}

// Started implements pebble.CompactionGrantHandle.
func (c *compactionScheduler) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (c *compactionScheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (c *compactionScheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}

// Done implements pebble.CompactionGrantHandle.
func (c *compactionScheduler) Done() {
	c.release()
	c.grant()
}
