package pebblelog

import (
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/storage"
)

const (
	// maxFollowerDeferred is the most bytes of one batch that a follower may put off copying to the key table. It is small,
	// because a follower must copy all remaining records before it can lead.
	maxFollowerDeferred = 2 << 10
	// maxDeferredOrphans limits the orphans (records without an entity) that wait to be copied to the key table, and so the size
	// of one fold. Few orphans are ever superseded, so waiting gains little.
	maxDeferredOrphans = 10_000
	// minCharge is the least that a deferred step or orphan counts against Options.DeferredBytes. This limits the memory of the
	// tail indexes, in which each step or orphan takes about a quarter of minCharge.
	minCharge = 700
	// Copying a batch to the key table is deferred for one to two times deferralTime. After that, the batch is unlikely to be
	// superseded.
	deferralTime = 30 * time.Second
	// maxDeferredUnits caps Options.DeferredBytes according to the size of the disk, as a multiple of diskspace.Disk.Unit.
	maxDeferredUnits     = 12
	lowDiskDeferredUnits = 8
)

// weight is the size in bytes of batches that are not in the key table yet.
type weight struct {
	due      int64 // counts against Options.FoldBytes and Options.FoldTotalBytes
	deferred int64 // does not count against them
	charged  int64 // counts against Options.DeferredBytes; at least deferred
}

// totalWeight is the weight of the tails of all shards.
type totalWeight struct{ due, deferred, charged atomic.Int64 }

// weight returns how much the batch counts against the limits. That is its uncompressed size if a fold has to read it, and its
// size in the log if a fold only deletes it.
func (b *tailBatch) weight() weight {
	switch {
	case b.isSuperseded:
		return weight{due: int64(min(b.size, b.stored))}
	case b.deferred == 0:
		return weight{due: int64(b.size)}
	}
	return weight{due: int64(b.size - b.deferred), deferred: int64(b.deferred), charged: max(int64(b.deferred), int64(b.names)*minCharge)}
}

// reweigh updates the sums after the weight of a batch has changed.
func (x *tailIndex) reweigh(was, is weight) {
	x.weight.due += is.due - was.due
	x.weight.deferred += is.deferred - was.deferred
	x.weight.charged += is.charged - was.charged
	x.total.due.Add(is.due - was.due)
	x.total.deferred.Add(is.deferred - was.deferred)
	x.total.charged.Add(is.charged - was.charged)
}

func (s *shard) tailWeight() weight {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tail.weight
}

// excess returns by how many bytes the records of all shards that are not in the key table yet exceed their limits. A result is
// negative if there is room.
func (b *Backend) excess() (due, charged int64) {
	// The limit grows with the deferred bytes, because superseded batches lie between the deferred ones. With a fixed limit, they
	// would force their live neighbors to be copied to the key table early.
	maxDue := max(b.opts.FoldTotalBytes, b.tails.deferred.Load()/3)
	return b.tails.due.Load() - maxDue, b.tails.charged.Load() - b.maxCharged()
}

// maxCharged returns the limit for weight.charged. The limit drops when disk space gets low, so that the rows for all records
// that are not in the key table yet fit into the disk's reserve. Commits may then have to wait until records are copied there.
func (b *Backend) maxCharged() int64 {
	if disk := b.opts.Space; disk.Usage().Level > diskspace.Ample {
		return min(b.opts.DeferredBytes, lowDiskDeferredUnits*disk.Unit())
	}
	return b.opts.DeferredBytes
}

// tailsExceed reports whether all tails together exceed one of their limits by more than a number of bytes.
func (b *Backend) tailsExceed(by int64) bool {
	due, charged := b.excess()
	return max(due, charged) > by
}

// endOfNextFold returns up to which offset to copy records to the key table, when too many are waiting. If many of them are
// deferred, it selects only the oldest eighth, where most records are superseded.
func (s *shard) endOfNextFold() storage.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := &s.tail; x.weight.deferred > x.weight.due/4 {
		return x.batches[len(x.batches)/8].base + 1
	}
	return s.end
}

// foldOld copies to the key table the steps that were already durable at its previous call. It does so in the shards that have
// deferred batches or orphans. Orphans count because they may be tombstones that free much disk space.
func (b *Backend) foldOld() {
	if b.opts.DeferredBytes == 0 || !b.beginUse() {
		return
	}
	defer b.uses.Done()
	for _, s := range b.allShards() {
		s.mu.Lock()
		old, isDue := s.tail.old, s.tail.weight.deferred > 0 || s.tail.orphans.Len() > 0
		s.tail.old = storage.Offset(s.durable.Load())
		s.mu.Unlock()
		if isDue && (b.stopping.Load() || !b.foldShard(s, old)) {
			return
		}
	}
	b.deferralTimer.Reset(deferralTime)
}
