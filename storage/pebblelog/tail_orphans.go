package pebblelog

import (
	"bytes"
	"iter"

	"github.com/RaduBerinde/btreemap"

	"github.com/kcoord/kcoord/storage"
)

// tailOrphan is a key that belongs to no entity, and that has records which are not in the key table yet.
type tailOrphan struct {
	key []byte
	// These fields describe the key's last record.
	batch, lastOffset storage.Offset
	size              int32
	isPlain           bool
	hasEarlier        bool // an earlier record of the key may also wait to be copied to the key table
}

// orphanTree holds the orphans that are not in the key table yet, sorted by key.
type orphanTree = btreemap.BTreeMap[[]byte, *tailOrphan]

func newOrphanTree() *orphanTree {
	const degree = 16
	return btreemap.New[[]byte, *tailOrphan](degree, bytes.Compare)
}

func (x *tailIndex) addOrphan(r *storage.Record, batch, at storage.Offset) {
	o := &tailOrphan{key: bytes.Clone(r.Key), batch: batch, lastOffset: at, size: int32(len(r.Value)), isPlain: r.Txn.Kind == storage.Plain}
	_, _, o.hasEarlier = x.orphans.ReplaceOrInsert(o.key, o)
}

func (x *tailIndex) dropOrphansBelow(folded storage.Offset) {
	var keys [][]byte
	for key, o := range x.orphans.Ascend(btreemap.Min[[]byte](), btreemap.Max[[]byte]()) {
		if o.lastOffset < folded {
			keys = append(keys, key)
		}
	}
	for _, key := range keys {
		x.orphans.Delete(key)
	}
	if x.orphans.Len() == 0 {
		x.readBytes = 0
	}
}

// orphansIn returns the orphans that a read selects.
func (x *tailIndex) orphansIn(keys orphanKeys) iter.Seq[*tailOrphan] {
	return func(yield func(*tailOrphan) bool) {
		for _, prefix := range keys.prefixes {
			for key, o := range x.orphans.Ascend(btreemap.GE(keys.first(prefix)), btreemap.Max[[]byte]()) {
				if !bytes.HasPrefix(key, prefix) {
					break
				}
				if !yield(o) {
					return
				}
			}
		}
	}
}

// endOfOrphans returns the offset after the last record of the selected keys. It considers only the records that are not in the
// key table yet, and returns 0 if there are none.
func (x *tailIndex) endOfOrphans(keys orphanKeys) (end storage.Offset) {
	for o := range x.orphansIn(keys) {
		end = max(end, o.lastOffset+1)
	}
	return end
}

const (
	// maxTailRead limits the bytes that one read takes directly from the log. Above it, it is cheaper to copy the records to the
	// key table first.
	maxTailRead = 4 << 20
	// minTailRead is the minimum number of bytes that each record counts against maxTailRead, because each may need a seek.
	minTailRead = 1 << 10
	// readsPerFold is a ratio of costs. Copying records from the log to the key table costs about readsPerFold times as much as
	// decompressing them once.
	readsPerFold = 16
	// cheapBatch is the largest uncompressed size of a batch that is cheap to decompress. Such a batch adds little to the cost of
	// a read.
	cheapBatch = 16 << 10
)

// noteRead adds the size of a batch to readBytes, after the batch was decompressed to read orphans from it. It ignores small
// batches.
func (x *tailIndex) noteRead(size int) {
	if size > cheapBatch {
		x.readBytes += int64(size)
	}
}

// needsFoldAfterReads reports whether reading orphans directly from the log has cost as much as bringing the key table up to date
// would. If so, it starts a new count.
func (x *tailIndex) needsFoldAfterReads() bool {
	if x.readBytes <= readsPerFold*(x.weight.due+x.weight.deferred) {
		return false
	}
	x.readBytes = 0
	return true
}

// durableOrphans finds the latest durable record of each selected key in the part of the log that is not in the key table yet. If
// needsFold is true, the caller must first copy that part to the key table, and read the records from there.
func (x *tailIndex) durableOrphans(keys orphanKeys, durable storage.Offset) (found []tailOrphan, needsFold bool) {
	var size int64
	for o := range x.orphansIn(keys) {
		size += int64(max(o.size, minTailRead))
		switch {
		case !o.isPlain, size > maxTailRead:
			return nil, true
		case o.lastOffset < durable:
			found = append(found, *o)
		case o.hasEarlier: // an earlier record of the key may be durable, but its offset is unknown
			return nil, true
		}
	}
	return found, false
}
