package pebblelog

import (
	"bytes"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// Read implements storage.Log. It reads from a snapshot, so other goroutines may copy records to the key table or clean the log
// meanwhile.
func (l *Log) Read(from storage.Offset, visit func(storage.Offset, storage.Record) error) error {
	done, err := l.beginUse("read")
	if err != nil {
		return err
	}
	defer done()
	s := l.shard
	to := storage.Offset(s.durable.Load()) // later batches may be visible before they are synced
	iter, err := s.logIter(0)
	if err != nil {
		return fmt.Errorf("read shard %d: %w", s.id, err)
	}
	defer iter.Close()
	ok := iter.SeekLT(logKey(nil, s.id, from+1)) // the batch that contains the first offset to read
	if !ok && iter.Error() == nil {              // check the error now, because First would clear it
		ok = iter.First()
	}
	var scratch []byte
	for ; ok && baseOffset(iter.Key()) < to; ok = iter.Next() {
		var batch recordbatch.Batch
		batch, scratch, err = uncompressedBatch(iter, scratch)
		if err != nil {
			return fmt.Errorf("read shard %d: %w", s.id, err)
		}
		if err := s.readBatch(&batch, from, visit); err != nil {
			return err
		}
	}
	if err := iter.Error(); err != nil {
		return fmt.Errorf("read shard %d: %w", s.id, err)
	}
	return nil
}

// readBatch visits the records of a batch from an offset on.
func (s *shard) readBatch(batch *recordbatch.Batch, from storage.Offset, visit func(storage.Offset, storage.Record) error) error {
	it := batch.Iter()
	for it.Next() {
		r := &it.Record
		if storage.Offset(r.Offset) < from {
			continue
		}
		txn, err := batch.Txn(r)
		if err != nil {
			return fmt.Errorf("read shard %d: %w", s.id, err)
		}
		rec := storage.Record{Key: r.Key, Value: r.Value, Time: time.UnixMilli(r.Timestamp).UTC(), Txn: txn}
		if err := visit(storage.Offset(r.Offset), rec); err != nil {
			return err
		}
	}
	if err := it.Err(); err != nil {
		return fmt.Errorf("read shard %d: %w", s.id, err)
	}
	return nil
}

// ScanBodies implements storage.Log.
func (l *Log) ScanBodies(entities []string, visit func(entity int, at storage.Offset, r storage.Record)) error {
	return l.scan(entities, []byte{regionBodies}, func(entity int, at storage.Offset, r storage.Record) bool {
		visit(entity, at, r)
		return true
	})
}

// ScanEntities implements storage.Log. It visits the headers of all entities first.
func (l *Log) ScanEntities(entities []string, visit func(entity int, at storage.Offset, r storage.Record) bool) error {
	return l.scan(entities, []byte{regionHeaders, regionBodies}, visit)
}

// scan first copies the log's recent records of the entities to the key table. It then reads each region of that table in key
// order, with one iterator.
func (l *Log) scan(entities []string, regions []byte, visit func(int, storage.Offset, storage.Record) bool) error {
	done, err := l.beginUse("scan")
	if err != nil {
		return err
	}
	defer done()
	s := l.shard
	iter, err := s.foldForRead(func() storage.Offset {
		end := s.tail.control + 1 // the last control record may commit pending records of any entity
		for _, entity := range entities {
			end = max(end, s.tail.entities.endOf(entity))
		}
		return end
	})
	if err != nil {
		return fmt.Errorf("scan: %w", err)
	}
	defer iter.Close()
	for _, region := range regions {
		if err := s.scanRegion(iter, region, entities, visit); err != nil {
			return err
		}
	}
	return nil
}

func (s *shard) scanRegion(iter *pebble.Iterator, region byte, entities []string, visit func(int, storage.Offset, storage.Record) bool) error {
	setPrefix(iter, regionKey(nil, s.id, region))
	var prefix []byte
	for i, ok := 0, true; ok && i < len(entities); i++ {
		prefix = entityKey(prefix[:0], s.id, region, []byte(entities[i]))
		if i == 0 || bytes.Compare(iter.Key(), prefix) < 0 {
			ok = iter.SeekGE(prefix)
		}
		for ; ok && bytes.HasPrefix(iter.Key(), prefix); ok = iter.Next() {
			key := iter.Key()[len(prefix):]
			if region == regionHeaders {
				var isHeader bool
				if key, isHeader = bytes.CutPrefix(key, []byte{tagHeader}); !isHeader {
					continue
				}
			}
			r, err := s.rowAt(iter)
			if err != nil {
				return err
			}
			if r.value != nil && !visit(i, storage.Offset(r.offset), r.record(key)) {
				break
			}
		}
	}
	if err := iter.Error(); err != nil {
		return fmt.Errorf("scan shard %d: %w", s.id, err)
	}
	return nil
}
