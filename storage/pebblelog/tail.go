package pebblelog

import (
	"cmp"
	"slices"

	"github.com/kcoord/kcoord/storage"
)

// tailIndex describes the tail of a shard's log: the records that are not yet folded, which means copied to the key table. It
// lists the batches and the entities in the tail. Load uses it to find out whether it must fold before it reads an entity. A fold
// uses it to skip superseded records.
//
// Guarded by shard.mu.
type tailIndex struct {
	index    func(key []byte) (entity []byte, class storage.Class)
	folded   storage.Offset // the log below this offset has been copied to the key table; set by dropFolded
	entities tailEntities
	orphans  *orphanTree
	// readBytes is the uncompressed size of the large batches that were decompressed to read orphans from them. See
	// needsFoldAfterReads.
	readBytes int64
	// control is the offset of the last control record, or -1. A control record may concern any entity.
	control  storage.Offset
	batches  []tailBatch // in log order, including those that are not committed yet
	replaced offsetSet   // the records that later ones have named in Record.Replaces

	// superseded contains the base offsets of the batches that the shard's newest records have superseded. The leader sends the
	// list to the followers with those records, so that followers need not inspect the records. The list stays empty unless the
	// field replicated is set.
	superseded []storage.Offset
	replicated bool

	weight weight         // the total of this shard's batches
	total  *totalWeight   // the total of all shards
	old    storage.Offset // the durable end at the latest call of foldOld

	lastFound int // caches batchOf's latest result, as an index into x.batches
}

// tailBatch describes a batch of the log that is not in the key table yet. There can be one for each commit, so the struct is
// small and has no pointers.
type tailBatch struct {
	base storage.Offset
	// replacedAt is the offset after the latest record that has replaced a record of this batch, or 0.
	replacedAt storage.Offset
	// live is the number of the batch's records that have not been replaced, and liveKeys is the keySum of those records. Both
	// are valid only if countsLive is set.
	liveKeys keySum
	live     int32

	names int32 // the number of Appends and of records without an entity; each may take memory in the tailIndex

	// The following fields are set when the batch is committed.
	records  int32
	size     int32 // uncompressed size in bytes
	stored   int32 // size in the log in bytes
	deferred int32 // the part of size whose copy to the key table may be deferred

	countsLive   bool // true if the batch was appended in the current term, outside a transaction
	isDeferrable bool
	isSuperseded bool // all records of the batch have been replaced
}

func (x *tailIndex) init(index func([]byte) ([]byte, storage.Class), total *totalWeight) {
	*x = tailIndex{index: index, orphans: newOrphanTree(), control: -1, total: total}
}

func (x *tailIndex) beginBatch(base storage.Offset, txn storage.Txn) {
	isPlain := txn.Kind == storage.Plain
	x.batches = append(x.batches, tailBatch{base: base, countsLive: isPlain, isDeferrable: isPlain})
}

// addRecord adds a record to the batch that began last.
func (x *tailIndex) addRecord(r *storage.Record, at storage.Offset, beginsStep bool) {
	if r.Txn.Kind.Control() {
		x.control = at
		return
	}
	b := &x.batches[len(x.batches)-1]
	name, class := x.index(r.Key)
	isOrphan := class == storage.Orphan
	if isOrphan {
		x.addOrphan(r, b.base, at)
	} else {
		x.entities.add(name, b.base)
	}
	if beginsStep || isOrphan {
		b.names++
	}
	// Copying a tombstone to the key table may free disk space, so it is not deferred.
	if r.Value == nil || isOrphan && x.orphans.Len() > maxDeferredOrphans {
		b.isDeferrable = false
	}
	if b.countsLive {
		x.countRecord(b, r, at)
	}
}

// committed stores the sizes of a batch when the batch is written to pebble. The argument mostDeferred limits how many of the
// batch's bytes may have their copy to the key table deferred. Before this call, the batch counts against no size limit, because
// it cannot be copied yet.
func (x *tailIndex) committed(base storage.Offset, records, size, stored int32, mostDeferred int64) {
	b := &x.batches[len(x.batches)-1]
	if b.base != base {
		i, _ := x.search(base)
		b = &x.batches[i]
	}
	b.records, b.size, b.stored = records, size, stored
	if b.isDeferrable {
		b.deferred = int32(min(int64(size), mostDeferred))
	}
	x.reweigh(weight{}, b.weight())
}

// sizeBelow estimates how many bytes must be read to copy the log to the key table, up to the given offset.
func (x *tailIndex) sizeBelow(to storage.Offset) (size int64) {
	n, _ := x.search(to)
	for i := range n {
		w := x.batches[i].weight()
		size += w.due + w.deferred
	}
	return size
}

// dropFolded forgets the records that have been copied to the key table. The argument is the offset at which the copy ended,
// which is the end of a batch.
func (x *tailIndex) dropFolded(folded storage.Offset) {
	x.entities.dropBelow(folded)
	x.dropOrphansBelow(folded)
	if x.control < folded {
		x.control = -1
	}
	n, _ := x.search(folded)
	for i := range n {
		x.reweigh(x.batches[i].weight(), weight{})
	}
	x.batches, x.folded = x.batches[n:], folded
	x.replaced.dropBelow(folded)
}

// search returns the index of the first batch that begins at an offset or later, and whether it begins exactly there.
func (x *tailIndex) search(base storage.Offset) (int, bool) {
	return slices.BinarySearchFunc(x.batches, base, func(b tailBatch, base storage.Offset) int { return cmp.Compare(b.base, base) })
}

// dropUncommitted forgets the records at or after the given offset. The records that they have replaced are live again. It also
// forgets which entities have records that are not in the key table yet. So all of those records must be copied there before the
// next Load.
func (x *tailIndex) dropUncommitted(from storage.Offset) {
	n, _ := x.search(from)
	x.batches = x.batches[:n] // uncommitted batches do not count in x.weight, so it stays the same
	for i := range x.batches {
		b := &x.batches[i]
		b.countsLive = false
		if b.replacedAt > from {
			x.setSuperseded(b, false)
		}
	}
	x.entities, x.orphans, x.control, x.superseded, x.replaced = tailEntities{}, newOrphanTree(), -1, nil, offsetSet{}
}
