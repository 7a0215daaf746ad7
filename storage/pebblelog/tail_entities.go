package pebblelog

import (
	"hash/maphash"
	"maps"

	"github.com/kcoord/kcoord/storage"
)

// tailEntities finds the last batch of each group or transactional id, among the batches that have not been copied to the key
// table yet. It stores only hashes of the ids. A collision is harmless: a load then copies more batches than it needs. The zero
// value is empty.
type tailEntities struct {
	latest map[uint64]storage.Offset
	// added holds new entries in log order, until the next lookup moves them to tailEntities.latest. Writing directly to that
	// large map would cost each commit several cache misses, and lookups are rare.
	added []entityBatch
}

type entityBatch struct {
	hash uint64
	base storage.Offset
}

// add records that the latest batch, which begins at base, contains a record of the named group or transactional id.
func (t *tailEntities) add(name []byte, base storage.Offset) {
	e := entityBatch{maphash.Bytes(keySeed, name), base}
	if len(t.added) == 0 || t.added[len(t.added)-1] != e {
		t.added = append(t.added, e)
	}
}

// endOf returns the offset up to which the log must be copied so that the key table has all records of an entity. It returns 0 if
// the key table already has them. Batches are copied as a whole, so the result is just one more than the base offset of the
// entity's last batch.
func (t *tailEntities) endOf(name string) storage.Offset {
	if t.latest == nil {
		t.latest = map[uint64]storage.Offset{}
	}
	for _, e := range t.added {
		t.latest[e.hash] = e.base
	}
	t.added = t.added[:0]
	if base, has := t.latest[maphash.String(keySeed, name)]; has {
		return base + 1
	}
	return 0
}

func (t *tailEntities) dropBelow(folded storage.Offset) {
	maps.DeleteFunc(t.latest, func(_ uint64, base storage.Offset) bool { return base < folded })
	for len(t.added) > 0 && t.added[0].base < folded {
		t.added = t.added[1:]
	}
}
