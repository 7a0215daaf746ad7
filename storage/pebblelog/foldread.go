package pebblelog

import (
	"errors"
	"fmt"
	"sync"
	"unsafe"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// fold holds the state for copying one chunk of a shard's log to the key table. Its keys and rows point into arena and rowKeys,
// which must not move or change until the method reset is called.
type fold struct {
	shard *shard

	// The state of reading one chunk of the log.
	arena       []byte // copies of the batches, uncompressed
	skips       skips
	passed      int // index of the next batch in f.skips.batches
	batches     []foldBatch
	txns        map[int64]int // producer → where its open transaction begins, as an index into f.batches
	current     int           // the foldBatch.unit of the batch that is being read
	storedBytes int64         // size of the chunk in the log
	readBytes   int64         // size of the chunk, uncompressed

	// The latest record of each key in this part of the log.
	latest  map[string]int // record key → index in rows
	rows    []foldRow
	runs    []run
	rowKeys []byte // memory for the rows' keys in the key table

	// entities contains each group or transactional id whose rows in the key table this chunk of the log changes. The value is
	// true if the chunk has a live record of that entity, not counting pending records.
	entities    map[string]bool
	entityNames []string

	changedPending []changedRow // pending records of the chunk
	deletedPending [][]byte     // keys of rows that must be deleted, because their records are not pending any more
}

// foldRow is the row of a record key.
type foldRow struct {
	rowKey    []byte // the row's key in the key table
	recordKey []byte
	latest    row
	unit      int // identifies the batch or transaction that contains the latest record; see foldBatch.unit
}

// foldPool reuses the buffers for copying a chunk of the log to the key table. They are as large as the chunk.
var foldPool = sync.Pool{New: func() any { return &fold{txns: map[int64]int{}, latest: map[string]int{}, entities: map[string]bool{}} }}

func (f *fold) reset() {
	clear(f.txns)
	clear(f.latest)
	clear(f.entities)
	clear(f.rows)
	clear(f.entityNames)
	clear(f.changedPending)
	clear(f.deletedPending)
	*f = fold{
		arena: f.arena[:0], skips: f.skips, batches: f.batches[:0], txns: f.txns,
		latest: f.latest, rows: f.rows[:0], runs: f.runs[:0], rowKeys: f.rowKeys[:0],
		entities: f.entities, entityNames: f.entityNames[:0],
		changedPending: f.changedPending[:0], deletedPending: f.deletedPending[:0],
	}
}

// read reads the next chunk of the log, and collects the latest record of each key. It returns the offset at which the chunk
// ends. The argument durable is the end of the durable log. read skips a superseded record only if its replacement lies below
// that offset.
func (f *fold) read(from, to, durable storage.Offset, tailBytes int64) (storage.Offset, error) {
	s := f.shard
	s.mu.Lock()
	s.tail.copySkips(&f.skips, to, durable)
	s.mu.Unlock()
	from, _ = f.skipSuperseded(from)
	iter, err := s.logIter(from)
	if err != nil {
		return 0, err
	}
	if size := int(min(tailBytes, maxFoldChunk)); size > cap(f.arena) {
		f.arena = make([]byte, 0, size)
	}
	var key [logKeySize]byte
	for ok := iter.First(); ok && from < to; {
		value, err := iter.ValueAndErr()
		if err != nil {
			return 0, errors.Join(err, iter.Close())
		}
		batch, err := checkBatch(baseOffset(iter.Key()), value)
		if err != nil {
			return 0, errors.Join(err, iter.Close())
		}
		size, err := batch.UncompressedSize()
		if err != nil {
			return 0, errors.Join(err, iter.Close())
		}
		if len(f.arena) > 0 && len(f.arena)+size > cap(f.arena) {
			break // a larger arena would move the bytes that the rows point to
		}
		f.storedBytes += int64(len(value))
		f.readBytes += int64(size)
		if from, err = f.addBatch(&batch); err != nil {
			return 0, errors.Join(err, iter.Close())
		}
		var skipped bool
		if from, skipped = f.skipSuperseded(from); skipped {
			ok = iter.SeekGE(logKey(key[:0], s.id, from))
		} else {
			ok = iter.Next()
		}
	}
	return from, errors.Join(iter.Error(), iter.Close())
}

// skipSuperseded skips the superseded batches that begin at an offset, and returns where they end.
func (f *fold) skipSuperseded(from storage.Offset) (to storage.Offset, skipped bool) {
	for ; f.passed < len(f.skips.batches); f.passed++ {
		b := &f.skips.batches[f.passed]
		if b.base < from {
			panic(fmt.Sprintf("pebblelog: shard %d: the tail index has a batch at offset %d, but the log has none", f.shard.id, b.base))
		}
		if b.base > from || !b.isSuperseded {
			break
		}
		f.batches = append(f.batches, foldBatch{base: b.base, size: int64(b.stored), unit: len(f.batches)})
		f.storedBytes += int64(b.stored)
		f.readBytes += int64(b.size)
		from, skipped = b.base+storage.Offset(b.records), true
	}
	return from, skipped
}

// addBatch adds the records of a batch, and returns where it ends.
func (f *fold) addBatch(stored *recordbatch.Batch) (storage.Offset, error) {
	batch, arena, err := stored.AppendUncompressed(f.arena)
	if err != nil {
		return 0, err
	}
	f.arena = arena
	f.beginBatch(&batch, len(stored.Bytes()))
	maySkip := false
	if rest := f.skips.batches[f.passed:]; len(rest) > 0 && rest[0].base == storage.Offset(batch.BaseOffset) {
		maySkip = f.skips.matches(&batch, rest[0].liveKeys)
		f.passed++
	}
	it := batch.Iter()
	for it.Next() {
		switch r := &it.Record; {
		case maySkip && f.skips.records.has(storage.Offset(r.Offset)):
		case batch.Plain() && r.Value != nil:
			f.setLatest(r.Key, row{kind: rowValue, offset: r.Offset, timestamp: r.Timestamp, value: r.Value})
		case batch.Attributes&recordbatch.Control != 0:
			txn, err := batch.Txn(r)
			if err == nil {
				err = f.endTransaction(txn, r.Offset)
			}
			if err != nil {
				return 0, err
			}
		case r.Value == nil: // tombstones take effect immediately, even in a transaction
			key := f.setLatest(r.Key, row{kind: rowTombstone, offset: r.Offset, timestamp: r.Timestamp})
			f.deletePending(key)
		default:
			f.addPending(batch.ProducerID, r.Key, row{kind: rowPending, epoch: batch.ProducerEpoch, offset: r.Offset, timestamp: r.Timestamp, value: r.Value})
		}
	}
	return storage.Offset(batch.NextOffset()), it.Err()
}

// setLatest makes a record the latest of its key. It returns the key as a string without copying it, so the bytes of
// recordKey must not change. They are in the arena or belong to this record alone.
func (f *fold) setLatest(recordKey []byte, r row) (key string) {
	key = unsafe.String(unsafe.SliceData(recordKey), len(recordKey))
	i, ok := f.latest[key]
	if !ok {
		i = len(f.rows)
		f.latest[key] = i
		f.rows = append(f.rows, foldRow{recordKey: recordKey})
	}
	updated := &f.rows[i]
	if ok {
		f.batches[updated.unit].live--
	}
	updated.latest, updated.unit = r, f.current
	f.batches[f.current].live++
	return key
}
