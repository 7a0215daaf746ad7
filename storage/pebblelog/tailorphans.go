package pebblelog

import (
	"bytes"
	"slices"

	"github.com/kcoord/kcoord/storage"
)

// tailOrphan is the key of an orphan with records in the tail.
type tailOrphan struct {
	key        []byte
	lastOffset storage.Offset
}

func (x *tailIndex) searchOrphan(key []byte) (int, bool) {
	return slices.BinarySearchFunc(x.orphans, key, func(o tailOrphan, key []byte) int { return bytes.Compare(o.key, key) })
}

func (x *tailIndex) addOrphan(key []byte, at storage.Offset) {
	i, found := x.searchOrphan(key)
	if !found {
		x.orphans = slices.Insert(x.orphans, i, tailOrphan{key: bytes.Clone(key)})
	}
	x.orphans[i].lastOffset = at
}

// endOfOrphans returns the offset after the last orphan whose key begins with a prefix, or 0 if the tail has none.
func (x *tailIndex) endOfOrphans(prefixes [][]byte) (end storage.Offset) {
	for _, prefix := range prefixes {
		for i, _ := x.searchOrphan(prefix); i < len(x.orphans) && bytes.HasPrefix(x.orphans[i].key, prefix); i++ {
			end = max(end, x.orphans[i].lastOffset+1)
		}
	}
	return end
}
