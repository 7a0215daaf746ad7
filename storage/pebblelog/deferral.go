package pebblelog

import (
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/storage"
)

const (
	// maxFollowerDeferred is the most that a follower defers of one batch, in bytes. It must fold its tail before it can lead.
	maxFollowerDeferred = 2 << 10
	// maxDeferredOrphans limits the size of one fold. Few orphans are ever superseded, so they gain little from waiting.
	maxDeferredOrphans = 10_000
	// minCharge is the least that a deferred step or orphan counts against Options.DeferredBytes. This limits the memory of
	// the tail indexes: each takes about a quarter of minCharge there.
	minCharge = 700
	// A batch is deferred for one to two times deferralTime. After that it is unlikely to be superseded.
	deferralTime = 30 * time.Second
	// The disk limits Options.DeferredBytes to this many of its units.
	maxDeferredUnits     = 12
	lowDiskDeferredUnits = 8
)

// weight is the size of batches in a tail, in bytes.
type weight struct {
	due      int64 // counts against Options.FoldBytes and Options.FoldTotalBytes
	deferred int64 // does not count against them
	charged  int64 // counts against Options.DeferredBytes; at least deferred
}

// totalWeight is the weight of the tails of all shards.
type totalWeight struct{ due, deferred, charged atomic.Int64 }

// weight counts the uncompressed size if a fold has to read the batch, and the size in the log if a fold only deletes it.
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

// excess returns by how many bytes all tails together exceed their limits. A result is negative if there is room.
func (b *Backend) excess() (due, charged int64) {
	// Superseded batches lie between the deferred ones. With a fixed limit, they would force the fold of their live neighbors.
	maxDue := max(b.opts.FoldTotalBytes, b.tails.deferred.Load()/3)
	return b.tails.due.Load() - maxDue, b.tails.charged.Load() - b.maxCharged()
}

// maxCharged returns the limit of the charged bytes. It drops when the disk gets low, so that the rows of all tails fit into
// the reserve. Commits may then wait for the folds.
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

// endOfNextFold returns how far to fold a tail that is too long. If deferred batches make up much of the tail, only its
// oldest eighth is folded, where most records are superseded.
func (s *shard) endOfNextFold() storage.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := &s.tail; x.weight.deferred > x.weight.due/4 {
		return x.batches[len(x.batches)/8].base + 1
	}
	return s.end
}

// foldOld folds the steps that were already durable at its previous call, in the shards with deferred batches or
// orphans. Orphans may be tombstones that free much disk space.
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
