package pebblelog

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// run is a range of indexes in fold.rows. The rows in this range are already sorted by their keys in the key table.
type run struct{ from, to int }

// buildRows builds the key that each row has in the key table, and sorts the rows. Most records have the same entity as
// the record before. They reuse the entity and the key prefix of that record.
func (f *fold) buildRows() {
	var last struct {
		entity, prefix []byte
		class          storage.Class
		live           bool // the entity is known to have a live record
	}
	for i := range f.rows {
		r := &f.rows[i]
		entity, class := f.shard.b.index(f.shard.id, r.recordKey)
		start := len(f.rowKeys)
		if i > 0 && class == last.class && bytes.Equal(entity, last.entity) {
			f.rowKeys = append(append(f.rowKeys, last.prefix...), r.recordKey...)
			if bytes.Compare(f.rows[i-1].recordKey, r.recordKey) > 0 {
				f.runs = append(f.runs, run{i, i})
			}
		} else {
			f.runs = append(f.runs, run{i, i})
			f.rowKeys = rowKey(f.rowKeys, f.shard.id, entity, class, r.recordKey)
			last.entity, last.class, last.live = entity, class, false
			last.prefix = f.rowKeys[start : len(f.rowKeys)-len(r.recordKey)]
		}
		r.rowKey = f.rowKeys[start:len(f.rowKeys):len(f.rowKeys)]
		f.runs[len(f.runs)-1].to++
		if class == storage.Orphan || last.live {
			continue
		}
		live, known := f.entities[string(entity)]
		last.live = live || r.latest.value != nil
		if !known || last.live != live {
			f.entities[string(entity)] = last.live
		}
	}
	f.sortRows()
}

// sortRows puts the rows in key order by sorting the runs, which are ranges of rows that are already sorted. Usually each run
// contains all rows of one entity, so the runs do not overlap. If they overlap, all rows must be sorted, which takes ten times as
// long.
func (f *fold) sortRows() {
	slices.SortFunc(f.runs, func(a, b run) int { return bytes.Compare(f.rows[a.from].rowKey, f.rows[b.from].rowKey) })
	for i := 1; i < len(f.runs); i++ {
		if bytes.Compare(f.rows[f.runs[i-1].to-1].rowKey, f.rows[f.runs[i].from].rowKey) > 0 {
			slices.SortFunc(f.rows, func(a, b foldRow) int { return bytes.Compare(a.rowKey, b.rowKey) })
			f.runs = append(f.runs[:0], run{0, len(f.rows)})
			return
		}
	}
}

// disposedBytes returns the size of the key table's rows that the tombstones in f.rows delete. It counts only the keys that
// Options.IsDisposable accepts.
func (f *fold) disposedBytes() (size int64, err error) {
	b := f.shard.b
	for i := range f.rows {
		r := &f.rows[i]
		if r.latest.value != nil || !b.opts.IsDisposable(r.recordKey) {
			continue
		}
		value, closer, err := b.db.Get(r.rowKey)
		if err == nil {
			size += int64(len(r.rowKey) + len(value))
			err = closer.Close()
		}
		if err != nil && !errors.Is(err, pebble.ErrNotFound) {
			return 0, err
		}
	}
	return size, nil
}

// write updates the key table, and stores the offset up to which it is now complete. It does both in one pebble batch.
func (f *fold) write(next meta) error {
	s := f.shard
	batch := s.b.db.NewBatchWithSize(2*len(f.rowKeys) + 4096)
	defer batch.Close()
	for _, run := range f.runs {
		for i := run.from; i < run.to; i++ {
			r := &f.rows[i]
			if err := setRow(batch, r.rowKey, &r.latest); err != nil {
				return err
			}
		}
	}
	if err := f.writePending(batch); err != nil {
		return err
	}
	if err := f.writePresence(batch); err != nil {
		return err
	}
	if err := f.deleteDeadBatches(batch); err != nil {
		return err
	}
	if err := batch.Set(shardKey(nil, spaceMeta, s.id), next.encode(), nil); err != nil {
		return err
	}
	return s.b.write(batch, false)
}

func setRow(batch *pebble.Batch, key []byte, r *row) error {
	op := batch.SetDeferred(len(key), r.size())
	copy(op.Key, key)
	r.put(op.Value)
	return op.Finish()
}

// writePresence writes a presence row for each entity that has a live record, pending or not. It deletes the presence
// rows of the other entities.
func (f *fold) writePresence(batch *pebble.Batch) error {
	for name := range f.entities {
		f.entityNames = append(f.entityNames, name)
	}
	slices.Sort(f.entityNames)
	iter, err := f.shard.b.db.NewIter(nil)
	if err != nil {
		return err
	}
	defer iter.Close()
	var key []byte
	for _, name := range f.entityNames {
		live := f.entities[name] || f.shard.pending.entityCount[name] > 0
		if !live {
			if live, err = f.hasOtherLiveRecord(iter, []byte(name)); err != nil {
				return err
			}
		}
		key = presenceKey(key[:0], f.shard.id, []byte(name))
		if live {
			err = batch.Set(key, nil, nil)
		} else {
			err = batch.Delete(key, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasOtherLiveRecord reports whether the entity has another live record in the key table: one whose key is not in the
// chunk.
func (f *fold) hasOtherLiveRecord(iter *pebble.Iterator, entity []byte) (found bool, err error) {
	err = f.shard.visitRows(iter, entity, func(_ storage.Class, key []byte, r row) error {
		if _, inChunk := f.latest[string(key)]; r.value == nil || inChunk {
			return nil
		}
		found = true
		return errStopVisit
	})
	if errors.Is(err, errStopVisit) {
		err = nil
	}
	return found, err
}

// errStopVisit ends a visit early. It is not a failure.
var errStopVisit = errors.New("stop")

// foldBatch is a record batch that is being copied to the key table. The batches of a transaction form a unit, which stays in the
// log or is deleted as a whole. Any other batch is its own unit. A unit is dead if it has no live records.
type foldBatch struct {
	base storage.Offset
	size int64 // bytes in the log
	unit int   // index in fold.batches of the transaction's first batch; outside a transaction, of this batch
	// live counts the reasons to keep this batch in the log, together with the other batches of its transaction, if any. Each
	// record that is the latest of its key is one reason. So is an open transaction, and a call of keepBatch. In a transaction,
	// only the first batch has the count.
	live int
}

// beginBatch adds a batch to f.batches. The batches of a transaction form one unit, which stays in the log or is deleted as a
// whole. The unit cannot be deleted before the transaction's marker has been read. If the transaction began before this chunk of
// the log, deleteDeadBatches never deletes the unit, because the earlier records need the marker.
func (f *fold) beginBatch(batch *recordbatch.Batch, size int) {
	b := foldBatch{base: storage.Offset(batch.BaseOffset), size: int64(size), unit: len(f.batches)}
	if producer := batch.ProducerID; !batch.Plain() {
		if unit, isOpen := f.txns[producer]; isOpen {
			b.unit = unit
		} else {
			f.txns[producer], b.live = b.unit, 1+len(f.shard.pending.byProducer[producer])
		}
	}
	f.batches, f.current = append(f.batches, b), b.unit
}

// keepBatch keeps the current batch in the log, even if all of its records are superseded.
func (f *fold) keepBatch() { f.batches[f.current].live++ }

func (f *fold) isDead(batch int) bool { return f.batches[f.batches[batch].unit].live == 0 }

// deadBytes returns the size in the log of the dead batches in f.batches. A batch is dead if none of its records is still needed.
func (f *fold) deadBytes() (size int64) {
	for i := range f.batches {
		if f.isDead(i) {
			size += f.batches[i].size
		}
	}
	return size
}

// deleteDeadBatches deletes the batches of this chunk from the log if none of their records is still needed. Groups commit the
// same partitions again and again. Most of these records are deleted here, while they are still in pebble's memory. So pebble
// never writes them to a table.
//
// SingleDelete requires that the key was set only once. Cleaning sets keys again, but only for batches that were already copied
// to the key table, and such a batch does not come here again. That holds even after a crash: pebble's WAL loses only its end, so
// a crash cannot undo the copy and keep the later cleaning.
func (f *fold) deleteDeadBatches(batch *pebble.Batch) error {
	var buf [logKeySize]byte
	for i := range f.batches {
		if !f.isDead(i) {
			continue
		}
		if err := batch.SingleDelete(logKey(buf[:0], f.shard.id, f.batches[i].base), nil); err != nil {
			return err
		}
	}
	return nil
}
