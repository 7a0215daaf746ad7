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
	// minCharge is the minimum number of bytes that a deferred step or orphan counts against Options.DeferredBytes. Each of them
	// takes about a quarter of minCharge in a tailIndex, so this minimum also limits the memory of those indexes.
	minCharge = 700
	// The copy of a batch to the key table is deferred in the hope that newer records supersede the batch. The delay is between
	// deferralTime and twice deferralTime. An older batch is unlikely to be superseded.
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

// totalWeight sums the sizes (see weight) of the batches that are not in the key table yet, over all shards.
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

// reweigh updates the total weights of this shard and of all shards, after the weight of one batch has changed from was to is.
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

// excess compares the size of the records that are not in the key table yet, summed over all shards, with the two limits. Each
// result is the number of bytes above its limit, and is negative if there is room.
func (b *Backend) excess() (due, charged int64) {
	// Superseded batches count as due, and they lie between the deferred batches in the log. So the limit for due bytes grows
	// with the deferred bytes. With a fixed limit, the superseded batches would force the deferred ones to be copied to the key
	// table early.
	maxDue := max(b.opts.FoldTotalBytes, b.tails.deferred.Load()/3)
	return b.tails.due.Load() - maxDue, b.tails.charged.Load() - b.maxCharged()
}

// maxCharged returns the limit for weight.charged. The limit drops when disk space gets low, so that the disk's reserve suffices
// to copy all waiting records to the key table. With the lower limit, commits may have to wait for such a copy.
func (b *Backend) maxCharged() int64 {
	if disk := b.opts.Space; disk.Usage().Level > diskspace.Ample {
		return min(b.opts.DeferredBytes, lowDiskDeferredUnits*disk.Unit())
	}
	return b.opts.DeferredBytes
}

// tailsExceed reports whether the records that are not in the key table yet, summed over all shards, exceed one of their size
// limits by more than the given number of bytes.
func (b *Backend) tailsExceed(by int64) bool {
	due, charged := b.excess()
	return max(due, charged) > by
}

// endOfNextFold returns the offset up to which the log is copied to the key table when too many records are waiting. Normally
// that is the end of the log. But if a large part of the waiting bytes is deferred, it selects only the oldest eighth of the
// batches, where most records are already superseded.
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
