package pebblelog

import (
	"sync"
	"sync/atomic"
	"time"
)

// Stats contains counters since the backend was opened, and its current sizes.
type Stats struct {
	Flush  Histogram // seconds to write and sync a commit
	Append Histogram // seconds from a write set's first record until it is durable
	Batch  Histogram // bytes of a commit, for all shards together

	Tail   int64 // bytes of log that are missing in the key table, counted like Options.FoldBytes
	Folds  Work
	Cleans Work
	Rows   int64 // records that were copied from the log to the key table

	Disk uint64 // size of the data folder
}

// Work counts background work.
type Work struct {
	Count int64
	Bytes int64 // bytes that were folded, or that remained after cleanings
	Time  time.Duration
}

// Histogram counts values by size. Counts[i] is the number of values above Bounds[i-1], up to and including Bounds[i].
// The last count has no upper bound.
type Histogram struct {
	Bounds []float64
	Counts []uint64
	Sum    float64
}

var (
	secondsBounds = []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 5}
	bytesBounds   = []float64{256, 1 << 10, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20, 16 << 20}
)

type counters struct {
	flush, append, batch histogram
	folds, cleans        work
	rows                 atomic.Int64
}

func (c *counters) init() {
	c.flush.bounds, c.append.bounds, c.batch.bounds = secondsBounds, secondsBounds, bytesBounds
}

type histogram struct {
	bounds []float64
	mu     sync.Mutex
	counts [16]uint64 // one for each bound, and one for higher values; the rest is not used
	sum    float64
}

func (h *histogram) observe(v float64) {
	i := 0
	for i < len(h.bounds) && v > h.bounds[i] {
		i++
	}
	h.mu.Lock()
	h.counts[i]++
	h.sum += v
	h.mu.Unlock()
}

func (h *histogram) snapshot() Histogram {
	h.mu.Lock()
	defer h.mu.Unlock()
	return Histogram{Bounds: h.bounds, Counts: append([]uint64(nil), h.counts[:len(h.bounds)+1]...), Sum: h.sum}
}

type work struct{ count, bytes, nanos atomic.Int64 }

func (w *work) done(bytes int64, began time.Time) {
	w.count.Add(1)
	w.bytes.Add(bytes)
	w.nanos.Add(int64(time.Since(began)))
}

func (w *work) snapshot() Work {
	return Work{Count: w.count.Load(), Bytes: w.bytes.Load(), Time: time.Duration(w.nanos.Load())}
}

// Stats returns the backend's statistics. Disk is 0 after Close and after a failure.
func (b *Backend) Stats() Stats {
	s := Stats{
		Flush: b.counts.flush.snapshot(), Append: b.counts.append.snapshot(), Batch: b.counts.batch.snapshot(),
		Tail: b.tails.due.Load() + b.tails.deferred.Load(), Folds: b.counts.folds.snapshot(), Cleans: b.counts.cleans.snapshot(),
		Rows: b.counts.rows.Load(),
	}
	if b.err() != nil || !b.beginUse() {
		return s
	}
	defer b.uses.Done()
	s.Disk = b.db.Metrics().DiskSpaceUsage()
	return s
}
