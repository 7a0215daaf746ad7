package pebblelog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/kcoord/kcoord/storage"
)

// tailIndex describes the tail of a shard's log: the records that are not folded yet. It contains the batches and the
// entities of the tail. Load uses it to find out whether it must fold before it reads an entity.
//
// Groups commit the same partitions over and over, so most of a tail is superseded before it is folded. The index
// detects this while records are appended: a step supersedes the previous step of its entity if it writes exactly the
// same keys. The fold need not read a batch if all of its steps are superseded by durable steps.
//
// Guarded by shard.mu.
type tailIndex struct {
	index    func(key []byte) (entity []byte, class storage.Class)
	entities map[string]*tailEntity
	orphans  []tailOrphan // sorted by key
	// control is the offset of the last control record, or -1. A control record may concern any entity.
	control storage.Offset
	batches []*tailBatch // in log order, including those that are not committed yet

	// superseded contains the base offsets of the batches that the current write set has superseded. Followers get them
	// with the write set, so that they need not look at the records. It stays empty unless replicated is set.
	superseded []storage.Offset
	replicated bool

	deferrals *deferrals     // nil: no step is deferred
	deferred  int64          // the sum of the deferred bytes of entities and batches
	old       storage.Offset // the durable end at the latest call of foldOld

	// The entity of the previous record. Records of one step mostly belong to the same entity.
	lastName   []byte
	lastEntity *tailEntity
}

// tailEntity is an entity with records in the tail.
type tailEntity struct {
	lastOffset storage.Offset // the offset of its last record
	// lastBatch contains the last step, if another step can supersede that step as a whole. Otherwise it is nil.
	lastBatch *tailBatch
	lastKeys  []byte // the keys of that step: see appendKeys
	deferred  int32  // bytes of that step that do not count in shard.tailBytes
}

// tailBatch describes a batch in the tail. There can be one for each commit, so it is small.
type tailBatch struct {
	base storage.Offset
	// Once all steps of the batch are superseded, supersededAt is the end of the step that superseded the last of them.
	supersededAt storage.Offset
	liveSteps    int32 // steps that are not superseded
	// The following fields are set when the batch is committed.
	records int32
	size    int32 // uncompressed size in bytes
	stored  int32 // size in the log in bytes
	// deferred is the part of the weight that does not count in shard.tailBytes. Only a follower defers batches.
	deferred int32
}

// weight returns how many bytes the batch adds to shard.tailBytes: its uncompressed size if the fold has to read it,
// and its size in the log if the fold only deletes it.
func (b *tailBatch) weight() int64 {
	if b.liveSteps == 0 {
		return int64(min(b.size, b.stored))
	}
	return int64(b.size)
}

func (x *tailIndex) init(index func([]byte) ([]byte, storage.Class)) {
	*x = tailIndex{index: index, entities: map[string]*tailEntity{}, control: -1}
}

func (x *tailIndex) beginBatch(base storage.Offset) {
	x.batches = append(x.batches, &tailBatch{base: base})
}

// step is a step that is being appended.
type step struct {
	entity *tailEntity // the entity of the first record
	batch  *tailBatch  // the batch of the latest record
	// repeats reports whether the step writes the same keys as the entity's previous step.
	repeats bool
	// repeatable reports whether a later step can supersede this one: all records so far belong to one entity, none is
	// a tombstone, and none is part of a transaction.
	repeatable bool
}

func (x *tailIndex) beginStep(recs []storage.Record) step {
	if recs[0].Txn.Kind.Control() {
		return step{}
	}
	entity := x.entityOf(recs[0].Key)
	return step{entity: entity, repeatable: entity != nil, repeats: entity != nil && entity.lastBatch != nil && entity.lastStepWrote(recs)}
}

// lastStepWrote reports whether the entity's last step wrote exactly the keys of recs, in the same order. It is false
// if recs contains a tombstone or a record of a transaction.
func (t *tailEntity) lastStepWrote(recs []storage.Record) bool {
	keys, previous := t.lastKeys, []byte(nil)
	for i := range recs {
		r := &recs[i]
		if r.Value == nil || r.Txn != (storage.Txn{}) || len(keys) == 0 {
			return false
		}
		shared, n := binary.Uvarint(keys)
		size, m := binary.Uvarint(keys[n:])
		rest := keys[n+m:][:size]
		if uint64(len(r.Key)) != shared+size || !bytes.HasPrefix(r.Key, previous[:shared]) || !bytes.HasSuffix(r.Key, rest) {
			return false
		}
		keys, previous = keys[n+m+len(rest):], r.Key
	}
	return len(keys) == 0
}

// appendKeys appends the keys of records. For each key it stores how many bytes it shares with the previous one, and the
// other bytes with their length.
func appendKeys(keys []byte, recs []storage.Record) []byte {
	var previous []byte
	for i := range recs {
		key, shared := recs[i].Key, 0
		for shared < min(len(key), len(previous)) && key[shared] == previous[shared] {
			shared++
		}
		keys = binary.AppendUvarint(binary.AppendUvarint(keys, uint64(shared)), uint64(len(key)-shared))
		keys, previous = append(keys, key[shared:]...), key
	}
	return keys
}

// addRecord adds a record of the step. The record is in the batch that began last.
func (x *tailIndex) addRecord(s *step, r *storage.Record, at storage.Offset) {
	if b := x.batches[len(x.batches)-1]; s.batch != b { // a step can span batches
		b.liveSteps++
		s.batch = b
	}
	switch {
	case s.repeats:
		return // endStep updates the entity
	case r.Txn.Kind.Control():
		x.control, s.repeatable = at, false
		return
	}
	t := x.entityOf(r.Key)
	if t != nil {
		t.lastOffset, t.lastBatch = at, nil
	} else {
		x.addOrphan(r.Key, at)
	}
	s.repeatable = s.repeatable && t == s.entity && r.Value != nil && r.Txn == storage.Txn{}
}

// endStep ends a step at the offset after its last record. It returns by how much the weight of the tail has decreased.
func (x *tailIndex) endStep(s *step, recs []storage.Record, end storage.Offset) (lighter int64) {
	switch {
	case s.repeats:
		previous := s.entity.lastBatch
		lighter = previous.weight()
		if previous.liveSteps--; previous.liveSteps == 0 {
			previous.supersededAt = end
			if x.replicated {
				x.superseded = append(x.superseded, previous.base)
			}
		}
		lighter -= previous.weight()
	case s.repeatable:
		var buf [256]byte
		s.entity.lastKeys = append(s.entity.lastKeys[:0], appendKeys(buf[:0], recs)...)
		lighter = x.deferStep(s.entity, recs)
	default:
		return 0
	}
	s.entity.lastOffset, s.entity.lastBatch = end-1, s.batch
	return lighter
}

// entityOf returns the entity of a key, or nil for an orphan.
func (x *tailIndex) entityOf(key []byte) *tailEntity {
	name, class := x.index(key)
	if class == storage.Orphan {
		return nil
	}
	if x.lastEntity != nil && bytes.Equal(name, x.lastName) {
		return x.lastEntity
	}
	t := x.entities[string(name)]
	if t == nil {
		t = &tailEntity{lastOffset: -1}
		x.entities[string(name)] = t
	}
	x.lastName, x.lastEntity = append(x.lastName[:0], name...), t
	return t
}

// endOfEntity returns the offset after the last record of an entity, or 0 if the tail has none.
func (x *tailIndex) endOfEntity(name string) storage.Offset {
	if t := x.entities[name]; t != nil {
		return t.lastOffset + 1
	}
	return 0
}

// supersededBatches finds the batches below the offset to that durable steps have superseded, so that a fold need not
// read them. It appends them to a slice, in log order.
func (x *tailIndex) supersededBatches(to, durable storage.Offset, all []*tailBatch) []*tailBatch {
	for _, b := range x.batches {
		if b.base >= to {
			break
		}
		if b.liveSteps == 0 && b.supersededAt <= durable {
			all = append(all, b)
		}
	}
	return all
}

// sizeBelow returns the weight of the batches that begin below an offset.
func (x *tailIndex) sizeBelow(to storage.Offset) (size int64) {
	n, _ := x.search(to)
	for _, b := range x.batches[:n] {
		size += b.weight()
	}
	return size
}

// dropFolded removes everything below the fold position, which is the end of a batch. It returns by how much the
// weight of the tail has decreased.
func (x *tailIndex) dropFolded(folded storage.Offset) (weight int64) {
	for name, t := range x.entities {
		if t.lastOffset < folded {
			delete(x.entities, name)
			weight -= x.endDeferral(&t.deferred)
		}
	}
	x.orphans = slices.DeleteFunc(x.orphans, func(o tailOrphan) bool { return o.lastOffset < folded })
	x.lastEntity = nil
	if x.control < folded {
		x.control = -1
	}
	for len(x.batches) > 0 && x.batches[0].base < folded {
		weight += x.batches[0].weight() - x.endDeferral(&x.batches[0].deferred)
		x.batches[0] = nil
		x.batches = x.batches[1:]
	}
	return weight
}

// search returns the index of the first batch that begins at an offset or later, and whether it begins exactly there.
func (x *tailIndex) search(base storage.Offset) (int, bool) {
	return slices.BinarySearchFunc(x.batches, base, func(b *tailBatch, base storage.Offset) int { return cmp.Compare(b.base, base) })
}

// dropUncommitted forgets the steps from an offset on. The batches that these steps have superseded are live again. It
// also forgets all entities, so the tail must be folded before the next Load. It returns by how much the weight of the
// tail has increased.
func (x *tailIndex) dropUncommitted(from storage.Offset) (heavier int64) {
	n, _ := x.search(from)
	x.batches = slices.Delete(x.batches, n, len(x.batches)) // they have no weight yet
	for _, b := range x.batches {
		if b.liveSteps == 0 && b.supersededAt > from {
			heavier -= b.weight()
			b.liveSteps = 1
			heavier += b.weight()
		}
	}
	for _, t := range x.entities {
		heavier += x.endDeferral(&t.deferred)
	}
	clear(x.entities)
	x.orphans, x.lastEntity, x.control, x.superseded = nil, nil, -1, nil
	return heavier
}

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
