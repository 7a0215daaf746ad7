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
	// maxDeferredOrphans limits the orphans (records without an entity) that wait to be copied to the key table, and so how many
	// are copied at once. Few orphans are ever superseded, so waiting gains little.
	maxDeferredOrphans = 10_000
	// minCharge is the minimum number of bytes that an Append counts against Options.DeferredBytes while its copy to the key
	// table is deferred. The same minimum applies to each orphan (a record without an entity). A tailIndex needs about a quarter
	// of minCharge in memory for each Append or orphan. So Options.DeferredBytes also limits the memory of those indexes.
	minCharge = 700
	// deferralTime decides how long a batch may wait for its copy to the key table: between one and two times this duration.
	// Newer records may supersede the batch meanwhile, which saves the copy. An older batch is unlikely to be superseded.
	deferralTime = 30 * time.Second
	// maxDeferredUnits caps Options.DeferredBytes according to the size of the disk, as a multiple of diskspace.Disk.Unit.
	maxDeferredUnits     = 12
	lowDiskDeferredUnits = 8
)

// weight is the size in bytes of batches that are not in the key table yet.
type weight struct {
	due      int64 // counts against Options.FoldBytes and Options.FoldTotalBytes
	deferred int64 // bytes whose copy to the key table is put off; not included in weight.due
	charged  int64 // counts against Options.DeferredBytes; never less than the field deferred
}

// totalWeight sums the sizes (see weight) of the batches that are not in the key table yet, over all shards.
type totalWeight struct{ due, deferred, charged atomic.Int64 }

// weight returns how much the batch counts against the size limits for records that are not in the key table yet. A batch
// normally counts with its uncompressed size. A superseded batch counts with its size in the log, because it is deleted without
// being read.
func (b *tailBatch) weight() weight {
	switch {
	case b.isSuperseded:
		return weight{due: int64(min(b.size, b.stored))}
	case b.deferred == 0:
		return weight{due: int64(b.size)}
	}
	return weight{due: int64(b.size - b.deferred), deferred: int64(b.deferred), charged: max(int64(b.deferred), int64(b.names)*minCharge)}
}

// reweigh updates the total weights of this shard and of all shards, after the weight of one batch has changed. The arguments are
// the batch's old and new weight.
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

// excess returns by how many bytes the records that are not in the key table yet exceed their limits, summed over all shards. The
// result due is for Options.FoldTotalBytes, and charged is for Options.DeferredBytes. A result is negative if there is room.
func (b *Backend) excess() (due, charged int64) {
	// The log is copied to the key table in order. Superseded batches count against maxDue, and they lie between batches whose
	// copy is deferred. With a fixed limit, they would force those batches to be copied early. So maxDue grows with the deferred
	// bytes.
	maxDue := max(b.opts.FoldTotalBytes, b.tails.deferred.Load()/3)
	return b.tails.due.Load() - maxDue, b.tails.charged.Load() - b.maxCharged()
}

// maxCharged returns the limit for weight.charged, which measures the batches whose copy to the key table is deferred. The limit
// drops when disk space gets low, so that these batches can still be copied within the reserved disk space. Commits may then have
// to wait for such a copy.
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

// endOfNextFold returns the offset up to which to copy the log to the key table when too many records wait to be copied. Normally
// that is the end of the log. But if a large part of those bytes may wait longer (see Options.DeferredBytes), the result covers
// only the oldest eighth of the uncopied batches. Most records there are already superseded.
func (s *shard) endOfNextFold() storage.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := &s.tail; x.weight.deferred > x.weight.due/4 {
		return x.batches[len(x.batches)/8].base + 1
	}
	return s.end
}

// foldOld copies old records to the key table: those that were already durable at the previous call of foldOld. It handles a
// shard only if the copy of some batches was deferred (see Options.DeferredBytes), or if orphans wait to be copied. Orphans are
// records without an entity. They may be tombstones that free much disk space.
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
