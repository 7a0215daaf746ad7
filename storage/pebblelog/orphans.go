package pebblelog

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// orphanKeys selects the keys that have one of the prefixes. The field from is an inclusive lower bound for the keys.
type orphanKeys struct {
	prefixes [][]byte
	from     []byte
}

// first returns the key at which the read of a prefix begins.
func (k orphanKeys) first(prefix []byte) []byte {
	if bytes.Compare(k.from, prefix) > 0 {
		return k.from
	}
	return prefix
}

// LoadOrphans implements storage.Log. It rarely has to update the key table first.
func (l *Log) LoadOrphans(prefixes [][]byte, visit func(storage.Offset, storage.Record) error) error {
	return l.loadOrphans(orphanKeys{prefixes: prefixes}, visit)
}

// ScanOrphans implements storage.Log.
func (l *Log) ScanOrphans(prefix, from []byte, visit func(storage.Offset, storage.Record) error) error {
	return l.loadOrphans(orphanKeys{[][]byte{prefix}, from}, visit)
}

func (l *Log) loadOrphans(keys orphanKeys, visit func(storage.Offset, storage.Record) error) error {
	done, err := l.beginUse("load from")
	if err != nil {
		return err
	}
	defer done()
	s := l.shard
	iter, inTail, err := s.snapshotWithTail(keys)
	if err == nil && iter == nil {
		iter, err = s.foldForRead(func() storage.Offset { return s.tail.endOfOrphans(keys) })
	}
	if err != nil {
		return fmt.Errorf("load: %w", err)
	}
	defer iter.Close()
	recent, err := s.readFromTail(iter, inTail)
	if err != nil {
		return err
	}
	for _, prefix := range keys.prefixes {
		if err := s.visitOrphans(iter, prefix, keys.first(prefix), recent, visit); err != nil {
			return err
		}
	}
	return nil
}

// snapshotWithTail returns a snapshot of the database, and the selected orphans that are in the log but not yet in the key table.
// The snapshot is nil if there are no such orphans, or if they must be copied to the key table first.
func (s *shard) snapshotWithTail(keys orphanKeys) (*pebble.Iterator, []tailOrphan, error) {
	s.mu.Lock()
	isInTail := s.tail.endOfOrphans(keys) > 0
	isFoldCheaper := isInTail && s.tail.needsFoldAfterReads()
	s.mu.Unlock()
	switch {
	case !isInTail:
		return nil, nil, nil
	case isFoldCheaper:
		return nil, nil, s.fold()
	}
	s.folding.Lock() // otherwise a copy to the key table could delete the log's batches before the snapshot is taken
	defer s.folding.Unlock()
	s.mu.Lock()
	inTail, needsFold := s.tail.durableOrphans(keys, storage.Offset(s.durable.Load()))
	s.mu.Unlock()
	if needsFold {
		return nil, nil, nil
	}
	iter, err := s.b.db.NewIter(nil)
	return iter, inTail, err
}

// readFromTail returns the records of some orphans, sorted by key. It reads each batch once.
func (s *shard) readFromTail(iter *pebble.Iterator, wanted []tailOrphan) (records []storage.Located, err error) {
	slices.SortFunc(wanted, func(a, b tailOrphan) int { return cmp.Compare(a.lastOffset, b.lastOffset) })
	wanted = slices.CompactFunc(wanted, func(a, b tailOrphan) bool { return a.lastOffset == b.lastOffset }) // prefixes can overlap
	collect := func(at storage.Offset, r storage.Record) error {
		if len(wanted) > 0 && at == wanted[0].lastOffset {
			r.Key, r.Value = bytes.Clone(r.Key), bytes.Clone(r.Value)
			records, wanted = append(records, storage.Located{Offset: at, Record: r}), wanted[1:]
		}
		return nil
	}
	var batch recordbatch.Batch
	var scratch []byte
	for len(wanted) > 0 {
		next, before := wanted[0], len(wanted)
		if iter.SeekGE(logKey(nil, s.id, next.batch)) {
			if batch, scratch, err = uncompressedBatch(iter, scratch); err != nil {
				return nil, fmt.Errorf("read shard %d: %w", s.id, err)
			}
			s.mu.Lock()
			s.tail.noteRead(len(batch.Bytes()))
			s.mu.Unlock()
			if err := s.readBatch(&batch, next.lastOffset, collect); err != nil {
				return nil, err
			}
		}
		if len(wanted) == before {
			return nil, fmt.Errorf("read shard %d at offset %d: %w", s.id, next.lastOffset, cmp.Or(iter.Error(), storage.ErrCorrupt))
		}
	}
	slices.SortFunc(records, func(a, b storage.Located) int { return bytes.Compare(a.Key, b.Key) })
	return records, nil
}

// visitOrphans visits the orphans (records without an entity) whose keys have a prefix. The argument first is the key at which it
// starts. It skips tombstones. The argument recent holds records from the log, which override the key table's rows of the same
// keys.
func (s *shard) visitOrphans(iter *pebble.Iterator, prefix, first []byte, recent []storage.Located, visit func(storage.Offset, storage.Record) error) error {
	i, _ := slices.BinarySearchFunc(recent, first, func(r storage.Located, key []byte) int { return bytes.Compare(r.Key, key) })
	low := rowKey(nil, s.id, nil, storage.Orphan, prefix)
	keyAt := len(low) - len(prefix)
	setPrefix(iter, low)
	for hasRow := iter.SeekGE(append(low[:keyAt], first...)); iter.Error() == nil; {
		hasRecent := i < len(recent) && bytes.HasPrefix(recent[i].Key, prefix)
		var next storage.Located
		switch {
		case hasRecent && (!hasRow || bytes.Compare(recent[i].Key, iter.Key()[keyAt:]) <= 0):
			next = recent[i]
			i++
		case hasRow:
			r, err := s.rowAt(iter)
			if err != nil {
				return err
			}
			next = storage.Located{Offset: storage.Offset(r.offset), Record: r.record(iter.Key()[keyAt:])}
		default:
			return nil
		}
		isRowDone := hasRow && bytes.Equal(next.Key, iter.Key()[keyAt:])
		if next.Value != nil {
			if err := visit(next.Offset, next.Record); err != nil {
				return err
			}
		}
		if isRowDone {
			hasRow = iter.Next()
		}
	}
	return fmt.Errorf("read shard %d: %w", s.id, iter.Error())
}
