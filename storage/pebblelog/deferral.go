package pebblelog

import (
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/storage"
)

const (
	// maxDeferred is the most that one step defers, in bytes. So the tail grows with the number of entities, which a start
	// has to list anyway, and not with their size.
	maxDeferred = 2 << 10
	// minCharge is the least that a deferred step counts against Options.DeferredBytes. This limits the memory of the tail
	// indexes: an entity takes about a third of minCharge there.
	minCharge = 700
	// A step is deferred for one to two times deferralTime. After that its entity is unlikely to supersede it.
	deferralTime = 30 * time.Second
)

// deferrals counts the deferred steps of all shards.
type deferrals struct {
	limit   int64
	charged atomic.Int64 // against limit
	bytes   atomic.Int64
	timer   *time.Timer // calls foldOld
}

// deferStep defers the fold of an entity's latest step, if there is room. It returns by how much the weight of the tail
// has decreased. Steps with headers are not deferred, because they are rarely superseded soon.
func (x *tailIndex) deferStep(t *tailEntity, recs []storage.Record) (lighter int64) {
	if x.deferrals == nil {
		return 0
	}
	lighter = -x.endDeferral(&t.deferred)
	if _, class := x.index(recs[0].Key); class != storage.Body {
		return lighter
	}
	const batchHeader, recordHeader = 61, 8
	size := batchHeader
	for i := range recs {
		size += recordHeader + len(recs[i].Key) + len(recs[i].Value)
	}
	return lighter + x.beginDeferral(&t.deferred, size)
}

// beginDeferral defers a step or a batch of a size, if there is room. It sets the bytes that are deferred, and returns them.
func (x *tailIndex) beginDeferral(deferred *int32, size int) (lighter int64) {
	d := x.deferrals
	if d == nil || d.charged.Load() >= d.limit {
		return 0
	}
	*deferred = int32(min(size, maxDeferred))
	lighter = int64(*deferred)
	x.deferred += lighter
	d.bytes.Add(lighter)
	d.charged.Add(max(lighter, minCharge))
	return lighter
}

// endDeferral returns by how much the weight of the tail has increased.
func (x *tailIndex) endDeferral(deferred *int32) (heavier int64) {
	if heavier, *deferred = int64(*deferred), 0; heavier > 0 {
		x.deferred -= heavier
		x.deferrals.bytes.Add(-heavier)
		x.deferrals.charged.Add(-max(heavier, minCharge))
	}
	return heavier
}

// endOfNextFold returns how far to fold a tail that is too long. If deferred steps make up much of the tail, only its
// oldest eighth is folded, where most batches are superseded.
func (s *shard) endOfNextFold() storage.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := &s.tail; len(x.batches) > 0 && x.deferred > s.tailBytes.Load()/4 {
		return x.batches[len(x.batches)/8].base + 1
	}
	return s.end
}

// startDeferrals starts the timer that ends deferrals.
func (b *Backend) startDeferrals() {
	b.deferrals.limit = b.opts.DeferredBytes
	b.deferrals.timer = time.AfterFunc(deferralTime, b.foldOld)
}

// foldOld folds the steps that were already durable at its previous call, in the shards with deferred steps or
// orphans. Orphans may be tombstones that free much disk space.
func (b *Backend) foldOld() {
	if b.opts.DeferredBytes == 0 || !b.beginUse() {
		return
	}
	defer b.uses.Done()
	for _, s := range b.allShards() {
		s.mu.Lock()
		old, isDue := s.tail.old, s.tail.deferred > 0 || len(s.tail.orphans) > 0
		s.tail.old = storage.Offset(s.durable.Load())
		s.mu.Unlock()
		if isDue && (b.stopping.Load() || !b.foldShard(s, old)) {
			return
		}
	}
	b.deferrals.timer.Reset(deferralTime)
}
