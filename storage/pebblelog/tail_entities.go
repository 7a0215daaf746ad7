package pebblelog

import (
	"hash/maphash"
	"maps"

	"github.com/kcoord/kcoord/storage"
)

// tailEntities finds the last batch of each entity in a tail. It keeps only the hashes of names. If two collide, a load
// folds more than it needs. The zero value is empty.
type tailEntities struct {
	latest map[uint64]storage.Offset
	// added is in log order, and moves to latest with the next lookup. Lookups are rare, and a write to a large map would
	// cost each commit several cache misses.
	added []entityBatch
}

type entityBatch struct {
	hash uint64
	base storage.Offset
}

// add notes that the last batch has a record of an entity.
func (t *tailEntities) add(name []byte, base storage.Offset) {
	e := entityBatch{maphash.Bytes(keySeed, name), base}
	if len(t.added) == 0 || t.added[len(t.added)-1] != e {
		t.added = append(t.added, e)
	}
}

// endOf returns how far to fold for all records of an entity, or 0 if the tail has none. A fold takes whole batches, so
// the result only needs to lie above the base of the last one.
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
