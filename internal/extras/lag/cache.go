package lag

import (
	"cmp"
	"context"
	"sync"
	"time"
)

const (
	// maxFreshWork is the size limit of a small Snapshot. The size is the total number of its groups, offsets and partitions. A
	// small Snapshot is not reused, because computing a new one takes only a few milliseconds.
	maxFreshWork = 25_000
	// reuseFactor sets how long a large result is reused: reuseFactor times as long as its computation took.
	reuseFactor = 9
	// maxFailedReuse limits the reuse of a result with failures. Its computation may have waited long for a broker that is back now.
	maxFailedReuse = 3 * time.Second
	// patience is how long Quick waits for a computation if it has an older result.
	patience = 600 * time.Millisecond
	// keepFor is how long the Cache keeps a result after the result's reuse period (see reuseFactor) has ended. During that time,
	// Quick may still return the result. keepFor is longer than the usual interval between two scrapes.
	keepFor = 90 * time.Second
)

// Cache shares computations between readers. The zero value is ready for use. Its methods return nil if ctx ends
// before there is a result.
type Cache struct {
	KeepPartitions bool // keep the lag of each partition, and not only of each topic
	SkipAges       bool // compute only the lag in records

	mu      sync.Mutex
	rules   *Rules      // nil: the defaults
	latest  *run        // nil: none has finished, or it is too old
	running *run        // nil: no computation is in flight
	started int         // the number of runs so far
	expiry  *time.Timer // drops latest after keepFor
}

// run is one computation.
type run struct {
	number int // the first run has the number 1
	source Source
	began  time.Time
	done   chan struct{}

	// These fields are valid when done is closed.
	result     *Snapshot
	took       time.Duration
	reuseUntil time.Time
	// forecast is the expected duration of the next run. It is the duration of this run or of the previous one, whichever is
	// shorter. It is 0 if there is no previous run, or if this run's result was small or had failures.
	forecast time.Duration
}

// SetRules sets the rules of later computations.
func (c *Cache) SetRules(r Rules) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rules = &r
}

// Rules returns the current rules.
func (c *Cache) Rules() Rules {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rules == nil {
		return Rules{}
	}
	return *c.rules
}

// Fresh returns the result of a computation that starts after Fresh was called.
func (c *Cache) Fresh(ctx context.Context, source Source) *Snapshot {
	return c.await(ctx, source, c.next())
}

// Recent returns the latest result if that result may still be reused. Otherwise it waits for the next computation.
//
// If ctx ends during the wait, the computation continues for later callers, and Recent falls back to the latest result. But if
// that result was small and had no failures, Recent returns nil: Snapshot.isCheap explains why.
func (c *Cache) Recent(ctx context.Context, source Source) *Snapshot {
	next, old := c.next(), c.latestOf(source)
	if old != nil && !old.result.isSmall() && time.Now().Before(old.reuseUntil) {
		return old.result
	}
	number := 0
	if old != nil {
		number = old.number + 1
	}
	s := c.await(ctx, source, number)
	if s != nil && s.isSmall() { // the awaited computation may have begun before this call, and a new one is cheap
		s = cmp.Or(c.await(ctx, source, next), s)
	}
	if s == nil && old != nil && !old.result.isCheap() {
		return old.result
	}
	return s
}

// Quick is like Recent, but waits only briefly if the latest result was large or had failures. If the next computation does not
// finish in that time, Quick returns the older result.
func (c *Cache) Quick(ctx context.Context, source Source) *Snapshot {
	if old := c.latestOf(source); old != nil && !old.result.isCheap() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	return c.Recent(ctx, source)
}

// ForScrape is like Quick, but returns the latest result at once if the next computation will probably take too long. This
// forecast can be wrong, so the caller must show the age of the result.
func (c *Cache) ForScrape(ctx context.Context, source Source) *Snapshot {
	old := c.latestOf(source)
	if old == nil || old.forecast-c.runningFor() <= patience {
		return c.Quick(ctx, source)
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	return cmp.Or(c.Recent(ended, source), old.result) // Recent starts the next computation if it is due
}

// Best is like Recent, but if ctx ends first, it returns the latest result even where Recent would return nil. Best does not wait
// at all if the latest result is large, and took longer to compute than the time that ctx has left.
func (c *Cache) Best(ctx context.Context, source Source) *Snapshot {
	deadline, hasDeadline := ctx.Deadline()
	if old := c.latestOf(source); hasDeadline && old != nil && !old.result.isSmall() && old.took > time.Until(deadline) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		cancel()
	}
	s := c.Recent(ctx, source)
	if old := c.latestOf(source); s == nil && old != nil {
		return old.result
	}
	return s
}

// Latest returns the latest result. It computes one only if there is none.
func (c *Cache) Latest(ctx context.Context, source Source) *Snapshot {
	return c.await(ctx, source, 0)
}

// next returns the number of the next run that starts.
func (c *Cache) next() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.started + 1
}

// runningFor returns the age of the running computation, or 0.
func (c *Cache) runningFor() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running == nil {
		return 0
	}
	return time.Since(c.running.began)
}

// isSmall reports whether the computation took so little work that it can be repeated for each reader.
func (s *Snapshot) isSmall() bool { return s.work <= maxFreshWork }

// isCheap reports whether the snapshot is small and has no failures.
//
// Recent does not fall back to a cheap snapshot when the next computation takes too long. That computation should have been fast,
// so the delay means that many groups have been added or a broker has failed. The old snapshot would hide that change.
func (s *Snapshot) isCheap() bool { return s.isSmall() && !s.hasFailures() }

// latestOf returns the latest run if that run has read the given source, and otherwise nil.
func (c *Cache) latestOf(source Source) *run {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest == nil || c.latest.source != source {
		return nil
	}
	return c.latest
}

// await returns the result of a computation whose sequence number is at least number. It starts computations as needed, and
// returns nil if ctx ends first.
func (c *Cache) await(ctx context.Context, source Source, number int) *Snapshot {
	for {
		c.mu.Lock()
		if r := c.latest; r != nil && r.source == source && r.number >= number {
			c.mu.Unlock()
			return r.result
		}
		if c.running == nil {
			c.started++
			c.running = &run{number: c.started, source: source, began: time.Now(), done: make(chan struct{})}
			go c.finish(c.running)
		}
		done := c.running.done
		c.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
			return nil
		}
	}
}

// finish computes the result of a run, and makes it the latest.
func (c *Cache) finish(r *run) {
	defer close(r.done)
	workers := 1 // leaves the other cores to requests
	var previous *Snapshot
	old := c.latestOf(r.source)
	if old != nil {
		previous = old.result
	}
	if previous == nil || previous.isSmall() {
		workers = 2 // scrapes wait for this result
	}
	r.result = compute(r.source, previous, c.Rules(), workers, c.KeepPartitions, !c.SkipAges)
	r.took = time.Since(r.result.Began)
	if old != nil && !r.result.isSmall() && !r.result.hasFailures() {
		r.forecast = min(r.took, old.took)
	}
	reuse := reuseFactor * r.took
	if r.result.hasFailures() {
		reuse = min(reuse, maxFailedReuse)
	}
	r.reuseUntil = time.Now().Add(reuse)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest, c.running = r, nil
	if c.expiry != nil {
		c.expiry.Stop()
	}
	c.expiry = time.AfterFunc(reuse+keepFor, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.latest == r {
			c.latest = nil
		}
	})
}
