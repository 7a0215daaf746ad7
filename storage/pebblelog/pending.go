package pebblelog

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
)

// pendingRecords contains the records of a shard's open transactions. It keeps a record's value only until the value is in the
// key table.
//
// The struct is updated while the log is copied to the key table. If the copy fails, the struct is dropped and loaded again.
type pendingRecords struct {
	byProducer  map[int64]map[string]*pendingRow // producer → record key → row
	keyCount    map[string]int                   // record key → number of producers with a pending record
	entityCount map[string]int                   // entity → number of its pending records
}

// pendingRow is a producer's pending record of one key.
type pendingRow struct {
	row     // row.value is set only while changed is true
	entity  string
	class   storage.Class
	stored  bool // the key table has a row for this producer and key; the row may contain an earlier record
	changed bool // the record was read from the log, and is not written to the key table yet
}

func newPendingRecords() *pendingRecords {
	return &pendingRecords{byProducer: map[int64]map[string]*pendingRow{}, keyCount: map[string]int{}, entityCount: map[string]int{}}
}

// add returns a producer's pending record of a key. It creates the record if there is none.
func (p *pendingRecords) add(producer int64, key, entity []byte, class storage.Class) *pendingRow {
	if r := p.byProducer[producer][string(key)]; r != nil {
		return r
	}
	name := string(key)
	r := &pendingRow{entity: string(entity), class: class}
	if p.byProducer[producer] == nil {
		p.byProducer[producer] = map[string]*pendingRow{}
	}
	p.byProducer[producer][name] = r
	p.keyCount[name]++
	if class != storage.Orphan {
		p.entityCount[r.entity]++
	}
	return r
}

func (p *pendingRecords) remove(producer int64, key string, r *pendingRow) {
	delete(p.byProducer[producer], key)
	if len(p.byProducer[producer]) == 0 {
		delete(p.byProducer, producer)
	}
	decrement(p.keyCount, key)
	if r.class != storage.Orphan {
		decrement(p.entityCount, r.entity)
	}
}

func decrement(m map[string]int, key string) {
	if m[key]--; m[key] == 0 {
		delete(m, key)
	}
}

// loadPendingRecords reads the pending records from the key table.
//
// REQUIRES: shard.folding held.
func (s *shard) loadPendingRecords() error {
	prefix := regionKey(nil, s.id, regionPending)
	iter, err := s.b.db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: prefixEnd(bytes.Clone(prefix))})
	if err != nil {
		return err
	}
	p := newPendingRecords()
	for ok := iter.First(); ok && err == nil; ok = iter.Next() {
		err = p.load(s, iter)
	}
	if err = errors.Join(err, iter.Error(), iter.Close()); err == nil {
		s.pending = p
	}
	return err
}

func (p *pendingRecords) load(s *shard, iter *pebble.Iterator) error {
	k, err := splitPending(iter.Key(), nil)
	if err != nil {
		return err
	}
	r, err := s.rowAt(iter)
	if err != nil {
		return err
	}
	r.value = nil
	pending := p.add(k.producer, k.key, k.entity, k.class)
	pending.row, pending.stored = r, true
	return nil
}

// changedRow is a pending record that was read from the current chunk of the log.
type changedRow struct {
	producer int64
	key      string
	*pendingRow
}

// addPending adds a record of a transaction.
func (f *fold) addPending(producer int64, key []byte, r row) {
	entity, class := f.shard.b.index(f.shard.id, key)
	p := f.shard.pending.add(producer, key, entity, class)
	p.row = r
	if !p.changed {
		p.changed = true
		f.changedPending = append(f.changedPending, changedRow{producer, string(key), p})
	}
	f.addEntity(p)
}

// addEntity adds the group or transactional id of a pending record to f.entities. A change of the pending record may have given
// that entity its first live record, or removed its last one.
func (f *fold) addEntity(p *pendingRow) {
	if p.class == storage.Orphan {
		return
	}
	if _, known := f.entities[p.entity]; !known {
		f.entities[p.entity] = false
	}
}

func (f *fold) removePending(producer int64, key string, p *pendingRow) {
	f.shard.pending.remove(producer, key, p)
	if p.stored {
		f.deletedPending = append(f.deletedPending, pendingKey(nil, f.shard.id, []byte(p.entity), p.class, []byte(key), producer))
	}
	f.addEntity(p)
}

// deletePending deletes the pending records of a key because of a tombstone.
//
// Those records are still in the log, and would look pending to a reader of the log without the tombstone. So the tombstone's
// batch stays in the log, even if it is superseded. Cleaning later deletes the records and the tombstone together.
func (f *fold) deletePending(key string) {
	if f.shard.pending.keyCount[key] == 0 {
		return
	}
	f.keepBatch()
	for producer, keys := range f.shard.pending.byProducer {
		if p := keys[key]; p != nil {
			// Clone the key, because it may point into the arena, and a map may keep it.
			f.removePending(producer, strings.Clone(key), p)
		}
	}
}

// endTransaction ends a producer's transaction at a control record.
func (f *fold) endTransaction(control storage.Txn, offset int64) error {
	for key, p := range f.shard.pending.byProducer[control.Producer] {
		if control.Kind == storage.Commit {
			if err := f.commitPending(control.Producer, key, p, offset); err != nil {
				return err
			}
		}
		f.removePending(control.Producer, key, p)
	}
	if _, isOpen := f.txns[control.Producer]; isOpen {
		delete(f.txns, control.Producer)
		f.batches[f.current].live--
	}
	return nil
}

// commitPending makes a pending record the latest of its key, unless the key has a later record. Any record in the part of the
// log that is being copied is later than all records in the key table.
func (f *fold) commitPending(producer int64, key string, p *pendingRow, control int64) error {
	r := p.row
	if i, inChunk := f.latest[key]; inChunk {
		if f.rows[i].latest.offset > r.offset {
			return nil
		}
	} else if !p.changed {
		latest, _, err := f.shard.readRow(rowKey(nil, f.shard.id, []byte(p.entity), p.class, []byte(key)))
		if err != nil || latest.offset > r.offset {
			return err
		}
	}
	if !p.changed { // the record is from an earlier chunk of the log, so its value must be read from the key table
		stored, found, err := f.shard.readRow(pendingKey(nil, f.shard.id, []byte(p.entity), p.class, []byte(key), producer))
		if err != nil {
			return err
		}
		if !found || stored.offset != r.offset {
			panic(fmt.Sprintf("pebblelog: shard %d: the pending record at offset %d has no row", f.shard.id, r.offset))
		}
		r = stored
	}
	r.kind, r.control = rowCommitted, control
	f.setLatest([]byte(key), r)
	return nil
}

// readRow reads a row of the key table and copies its value. If there is none, the returned row has the offset -1.
func (s *shard) readRow(key []byte) (r row, found bool, err error) {
	value, closer, err := s.b.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return row{offset: -1}, false, nil
	}
	if err != nil {
		return row{}, false, err
	}
	r, err = parseRow(value)
	r.value = bytes.Clone(r.value)
	return r, true, errors.Join(err, closer.Close())
}

// writePending writes the new pending records, and deletes the rows of records that are not pending any more.
func (f *fold) writePending(batch *pebble.Batch) error {
	for _, key := range f.deletedPending {
		if err := batch.Delete(key, nil); err != nil {
			return err
		}
	}
	for _, p := range f.changedPending {
		if f.shard.pending.byProducer[p.producer][p.key] != p.pendingRow {
			continue // a later record has ended its transaction or deleted its key
		}
		key := pendingKey(nil, f.shard.id, []byte(p.entity), p.class, []byte(p.key), p.producer)
		if err := setRow(batch, key, &p.row); err != nil {
			return err
		}
	}
	return nil
}

// markPendingStored drops the values of pending records from memory, after they were written to the key table.
func (f *fold) markPendingStored() {
	for _, p := range f.changedPending {
		p.value, p.changed, p.stored = nil, false, true
	}
}
