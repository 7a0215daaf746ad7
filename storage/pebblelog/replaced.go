package pebblelog

import (
	"hash/maphash"
	"slices"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// keySum is a checksum over the keys of a batch's live records: the sum of their hashes. It detects a wrong Record.Replaces,
// which would otherwise lose a record. Each record with a value adds its key to the sum of its own batch. If it replaces an
// earlier record, it also subtracts its key from the sum of that record's batch.
//
// When a batch is copied to the key table, the sum is computed again from the records that were not replaced. If the two sums
// differ, the replaced records are copied too.
type keySum uint64

var keySeed = maphash.MakeSeed()

func sumOf(key []byte) keySum { return keySum(maphash.Bytes(keySeed, key)) }

// countRecord counts a record as live in its batch, and counts the record that it replaces as superseded. The new record must not
// belong to a transaction.
func (x *tailIndex) countRecord(b *tailBatch, r *storage.Record, at storage.Offset) {
	key := sumOf(r.Key)
	b.live++
	// The copy to the key table must never skip a tombstone, even a replaced one, because a tombstone also deletes pending
	// records. So the tombstone's key is not added to liveKeys. If a later record claims to replace the tombstone, liveKeys no
	// longer matches the batch, and the copy skips none of the batch's records.
	if r.Value != nil {
		b.liveKeys += key
	}
	if r.Replaces <= 0 {
		return
	}
	replaced := at - storage.Offset(r.Replaces)
	old := x.batchOf(replaced)
	if old == nil || !old.countsLive || x.replaced.has(replaced) {
		return
	}
	x.replaced.add(replaced)
	old.live--
	old.liveKeys -= key
	old.replacedAt = at + 1
	if old.live == 0 && old.liveKeys == 0 {
		x.setSuperseded(old, true)
		if x.replicated {
			x.superseded = append(x.superseded, old.base)
		}
	}
}

// batchOf returns the batch of an earlier record, or nil if that batch has already been copied to the key table.
func (x *tailIndex) batchOf(at storage.Offset) *tailBatch {
	if i := x.lastFound; i+1 < len(x.batches) && x.batches[i].base <= at && at < x.batches[i+1].base {
		return &x.batches[i]
	}
	next, _ := x.search(at + 1)
	if next == 0 {
		return nil
	}
	x.lastFound = next - 1
	return &x.batches[x.lastFound]
}

func (x *tailIndex) setSuperseded(b *tailBatch, is bool) {
	before := b.weight()
	b.isSuperseded = is
	x.reweigh(before, b.weight())
}

// skips is a snapshot of the superseded records that need not be copied to the key table.
type skips struct {
	batches []tailBatch // the batches that contain replaced records, in log order
	records offsetSet
}

// copySkips takes a snapshot of the records that need not be copied to the key table. A record qualifies if a durable later
// record has replaced it. The argument to is the offset at which the copy ends. The snapshot is stored in *into, and reuses its
// memory.
func (x *tailIndex) copySkips(into *skips, to, durable storage.Offset) {
	into.batches = into.batches[:0]
	n, _ := x.search(to)
	for _, b := range x.batches[:n] {
		if (b.isSuperseded || b.countsLive) && b.replacedAt > 0 && b.replacedAt <= durable {
			into.batches = append(into.batches, b)
		}
	}
	into.records = offsetSet{x.replaced.first, append(into.records.words[:0], x.replaced.words...)}
}

// matches reports whether the keySum of an uncompressed batch equals the given one. The sum leaves out tombstones, and the
// records that s lists as superseded.
func (s *skips) matches(batch *recordbatch.Batch, want keySum) bool {
	var sum keySum
	for it := batch.Iter(); it.Next(); {
		if r := &it.Record; r.Value != nil && !s.records.has(storage.Offset(r.Offset)) {
			sum += sumOf(r.Key)
		}
	}
	return sum == want
}

// offsetSet is a set of offsets, stored as a bitmap. It takes one bit for each offset from its lowest to its highest member.
type offsetSet struct {
	first int64 // words[0] covers the offsets from first*wordBits on
	words []uint64
}

const wordBits = 64

func (s *offsetSet) has(at storage.Offset) bool {
	i := int64(at/wordBits) - s.first
	return i >= 0 && i < int64(len(s.words)) && s.words[i]&(1<<(at%wordBits)) != 0
}

func (s *offsetSet) add(at storage.Offset) {
	word := int64(at / wordBits)
	if len(s.words) == 0 {
		s.first = word
	}
	if word < s.first {
		s.words, s.first = slices.Insert(s.words, 0, make([]uint64, s.first-word)...), word
	}
	for word-s.first >= int64(len(s.words)) {
		s.words = append(s.words, 0)
	}
	s.words[word-s.first] |= 1 << (at % wordBits)
}

// dropBelow frees the words of the bitmap that lie entirely below the given offset.
func (s *offsetSet) dropBelow(at storage.Offset) {
	n := min(max(int64(at/wordBits)-s.first, 0), int64(len(s.words)))
	s.words, s.first = s.words[n:], s.first+n
}
