package pebblelog

import (
	"bytes"
	"iter"
	"slices"

	"github.com/kcoord/kcoord/storage"
)

// tailOrphan is the key of an orphan with records in the tail.
type tailOrphan struct {
	key []byte
	// These fields describe the key's last record.
	batch, lastOffset storage.Offset
	size              int32
	isPlain           bool
	hasEarlier        bool // the tail may have another record of the key
}

func (x *tailIndex) searchOrphan(key []byte) (int, bool) {
	return slices.BinarySearchFunc(x.orphans, key, func(o *tailOrphan, key []byte) int { return bytes.Compare(o.key, key) })
}

func (x *tailIndex) addOrphan(r *storage.Record, batch, at storage.Offset) {
	i, found := x.searchOrphan(r.Key)
	if !found {
		x.orphans = slices.Insert(x.orphans, i, &tailOrphan{key: bytes.Clone(r.Key)})
	}
	o := x.orphans[i]
	o.batch, o.lastOffset, o.size = batch, at, int32(len(r.Value))
	o.isPlain, o.hasEarlier = r.Txn.Kind == storage.Plain, found
}

// orphansIn returns the orphans that a read selects.
func (x *tailIndex) orphansIn(keys orphanKeys) iter.Seq[*tailOrphan] {
	return func(yield func(*tailOrphan) bool) {
		for _, prefix := range keys.prefixes {
			for i, _ := x.searchOrphan(keys.first(prefix)); i < len(x.orphans) && bytes.HasPrefix(x.orphans[i].key, prefix); i++ {
				if !yield(x.orphans[i]) {
					return
				}
			}
		}
	}
}

// endOfOrphans returns the offset after the last selected orphan, or 0 if the tail has none.
func (x *tailIndex) endOfOrphans(keys orphanKeys) (end storage.Offset) {
	for o := range x.orphansIn(keys) {
		end = max(end, o.lastOffset+1)
	}
	return end
}

const (
	// maxTailRead limits the bytes that one read takes from the tail. Above it, a fold is cheaper.
	maxTailRead = 4 << 20
	// minTailRead is the least that one orphan counts, because each may need a seek.
	minTailRead = 1 << 10
)

// durableOrphans returns the latest durable record of each selected key, unless the read needs a fold.
func (x *tailIndex) durableOrphans(keys orphanKeys, durable storage.Offset) (found []tailOrphan, needsFold bool) {
	var size int64
	for o := range x.orphansIn(keys) {
		size += int64(max(o.size, minTailRead))
		switch {
		case !o.isPlain, size > maxTailRead:
			return nil, true
		case o.lastOffset < durable:
			found = append(found, *o)
		case o.hasEarlier: // the index lacks its offset
			return nil, true
		}
	}
	return found, false
}
