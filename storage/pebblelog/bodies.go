package pebblelog

import (
	"bytes"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
)

var _ storage.BodyScanner = (*Log)(nil)

// ScanBodies implements storage.BodyScanner. It folds their part of the tail, and reads all entities with one iterator.
func (l *Log) ScanBodies(entities []string, visit func(entity int, at storage.Offset, r storage.Record)) error {
	done, err := l.beginUse("scan")
	if err != nil {
		return err
	}
	defer done()
	s := l.shard
	var end storage.Offset
	s.mu.Lock()
	for _, entity := range entities {
		end = max(end, s.tail.endOfEntity(entity))
	}
	end = max(end, s.tail.control+1) // it may commit pending records of any entity
	s.mu.Unlock()
	if err := s.foldUpTo(end); err != nil {
		return fmt.Errorf("scan: %w", err)
	}
	bodies := regionKey(nil, s.id, regionBodies)
	iter, err := s.b.db.NewIter(&pebble.IterOptions{LowerBound: bodies, UpperBound: prefixEnd(bytes.Clone(bodies))})
	if err != nil {
		return fmt.Errorf("scan shard %d: %w", s.id, err)
	}
	defer iter.Close()
	var prefix []byte
	ok := iter.First()
	for i := 0; ok && i < len(entities); i++ {
		prefix = entityKey(prefix[:0], s.id, regionBodies, []byte(entities[i]))
		if bytes.Compare(iter.Key(), prefix) < 0 {
			ok = iter.SeekGE(prefix)
		}
		for ; ok && bytes.HasPrefix(iter.Key(), prefix); ok = iter.Next() {
			r, err := s.rowAt(iter)
			if err != nil {
				return err
			}
			if r.value != nil {
				visit(i, storage.Offset(r.offset), r.record(iter.Key()[len(prefix):]))
			}
		}
	}
	if err := iter.Error(); err != nil {
		return fmt.Errorf("scan shard %d: %w", s.id, err)
	}
	return nil
}
