package pebblelog

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
)

// beginUse checks that the log is open, and registers a use of the database. The returned function ends the use.
func (l *Log) beginUse(operation string) (done func(), err error) {
	s := l.shard
	s.mu.Lock()
	err = l.checkUsable(operation)
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if !s.b.beginUse() {
		return nil, fmt.Errorf("%s shard %d: %w", operation, s.id, storage.ErrClosed)
	}
	return s.b.uses.Done, nil
}

// Load implements storage.Log. It first copies the log to the key table, up to the entity's last record. That is rarely needed,
// because shards load only entities that were not used for a while.
func (l *Log) Load(entity []byte, visit func(storage.Offset, storage.Record) error) error {
	done, err := l.beginUse("load from")
	if err != nil {
		return err
	}
	defer done()
	s := l.shard
	s.mu.Lock()
	controlInTail := s.tail.control >= 0
	s.mu.Unlock()
	iter, err := s.foldForRead(func() storage.Offset { return s.tail.entities.endOf(string(entity)) })
	if err != nil {
		return fmt.Errorf("load: %w", err)
	}
	hasPending := s.seekPending(iter, entity)
	if hasPending && controlInTail {
		iter.Close()
		if iter, err = s.foldForRead(wholeTail); err != nil {
			return fmt.Errorf("load: %w", err)
		}
		hasPending = s.seekPending(iter, entity)
	}
	defer iter.Close()
	if err := iter.Error(); err != nil { // check now, because the next seek would clear the error
		return fmt.Errorf("read shard %d: %w", s.id, err)
	}
	// Everything is read with the same iterator, which is a snapshot.
	var pending []storage.Located
	if hasPending {
		if pending, err = s.pendingRows(iter); err != nil {
			return err
		}
	}
	err = s.visitRows(iter, entity, func(_ storage.Class, key []byte, r row) error {
		if r.value == nil {
			return nil
		}
		return visit(storage.Offset(r.offset), r.record(key))
	})
	if err != nil {
		return err
	}
	for _, r := range pending {
		if err := visit(r.Offset, r.Record); err != nil {
			return err
		}
	}
	return nil
}

// seekPending limits an iterator to the pending records of an entity, and moves it to the first one, if there is any.
func (s *shard) seekPending(iter *pebble.Iterator, entity []byte) bool {
	setPrefix(iter, entityKey(nil, s.id, regionPending, entity))
	return iter.First()
}

// setPrefix limits an iterator to the keys with a prefix.
func setPrefix(iter *pebble.Iterator, prefix []byte) {
	iter.SetBounds(prefix, prefixEnd(bytes.Clone(prefix)))
}

// pendingRows returns the pending records from the iterator's position on, in offset order.
func (s *shard) pendingRows(iter *pebble.Iterator) ([]storage.Located, error) {
	var recs []storage.Located
	for ok := true; ok; ok = iter.Next() {
		at, err := splitPending(iter.Key(), nil)
		if err != nil {
			return nil, fmt.Errorf("read shard %d: %w", s.id, err)
		}
		if at.class == storage.Orphan {
			continue // skip orphans, which are stored like the records of an entity with an empty name
		}
		r, err := s.rowAt(iter)
		if err != nil {
			return nil, err
		}
		r.value = append([]byte{}, r.value...)
		recs = append(recs, storage.Located{Offset: storage.Offset(r.offset), Record: r.pendingRecord(bytes.Clone(at.key), at.producer)})
	}
	slices.SortFunc(recs, func(a, b storage.Located) int { return cmp.Compare(a.Offset, b.Offset) })
	return recs, iter.Error()
}

// visitRows visits the rows of an entity, headers first. It includes tombstones, but not pending records.
func (s *shard) visitRows(iter *pebble.Iterator, entity []byte, visit func(storage.Class, []byte, row) error) error {
	prefix := append(entityKey(nil, s.id, regionHeaders, entity), tagHeader)
	if err := s.visitPrefix(iter, prefix, storage.Header, visit); err != nil {
		return err
	}
	return s.visitPrefix(iter, entityKey(nil, s.id, regionBodies, entity), storage.Body, visit)
}

func (s *shard) visitPrefix(iter *pebble.Iterator, prefix []byte, class storage.Class, visit func(storage.Class, []byte, row) error) error {
	setPrefix(iter, prefix)
	for ok := iter.First(); ok; ok = iter.Next() {
		r, err := s.rowAt(iter)
		if err != nil {
			return err
		}
		if err := visit(class, iter.Key()[len(prefix):], r); err != nil {
			return err
		}
	}
	if err := iter.Error(); err != nil {
		return fmt.Errorf("read shard %d: %w", s.id, err)
	}
	return nil
}

func (s *shard) rowAt(iter *pebble.Iterator) (row, error) {
	value, err := iter.ValueAndErr()
	if err != nil {
		return row{}, fmt.Errorf("read shard %d: %w", s.id, err)
	}
	r, err := parseRow(value)
	if err != nil {
		return row{}, fmt.Errorf("read shard %d: key %x: %w", s.id, iter.Key(), err)
	}
	return r, nil
}

// Entities implements storage.Log. It scans the pending records, the presence rows and the headers, but not the bodies.
func (l *Log) Entities(visit func(entity []byte, headers []storage.Located, pending bool) error) error {
	done, err := l.beginUse("list the entities of")
	if err != nil {
		return err
	}
	defer done()
	s := l.shard
	iter, err := s.foldForRead(wholeTail)
	if err != nil {
		return fmt.Errorf("list the entities of shard %d: %w", s.id, err)
	}
	defer iter.Close()
	e := entityScan{shard: s, visit: visit, hasPending: map[string]bool{}}
	setPrefix(iter, regionKey(nil, s.id, regionPending))
	if err := e.readPending(iter); err != nil {
		return err
	}
	setPrefix(iter, regionKey(nil, s.id, regionHeaders))
	for ok := iter.First(); ok; ok = iter.Next() {
		if err := e.addRow(iter); err != nil {
			return err
		}
	}
	if err := iter.Error(); err != nil {
		return fmt.Errorf("list the entities of shard %d: %w", s.id, err)
	}
	return e.visitEntity()
}

// entityScan collects the header records of each entity during a scan of the key table. An entity begins with its presence row,
// which says that the entity exists, and its headers follow. If an entity has no presence row, all of its headers are tombstones.
type entityScan struct {
	shard      *shard
	visit      func([]byte, []storage.Located, bool) error
	hasPending map[string]bool // entities with pending records

	entity  []byte // the entity of the last presence row
	open    bool   // true until the current entity has been passed to visit
	headers []storage.Located
	bytes   []byte // keys and values of headers
	scratch []byte
}

func (e *entityScan) readPending(iter *pebble.Iterator) error {
	for ok := iter.First(); ok; ok = iter.Next() {
		at, err := splitPending(iter.Key(), nil)
		if err != nil {
			return fmt.Errorf("list the entities of shard %d: %w", e.shard.id, err)
		}
		if at.class != storage.Orphan {
			e.hasPending[string(at.entity)] = true
		}
	}
	if err := iter.Error(); err != nil {
		return fmt.Errorf("list the entities of shard %d: %w", e.shard.id, err)
	}
	return nil
}

// addRow adds the iterator's current row, which is a presence row or a header.
func (e *entityScan) addRow(iter *pebble.Iterator) error {
	entity, key, isPresence, err := splitRow(iter.Key(), e.scratch[:0])
	if err != nil {
		return fmt.Errorf("list the entities of shard %d: %w", e.shard.id, err)
	}
	e.scratch = entity
	if isPresence {
		if err := e.visitEntity(); err != nil {
			return err
		}
		e.entity, e.open = append(e.entity[:0], entity...), true
		return nil
	}
	r, err := e.shard.rowAt(iter)
	if err != nil {
		return err
	}
	if r.value == nil {
		return nil
	}
	if !e.open || !bytes.Equal(e.entity, entity) {
		panic(fmt.Sprintf("pebblelog: shard %d: the header at offset %d belongs to an entity without a presence row", e.shard.id, r.offset))
	}
	// If e.bytes grows, earlier headers still point to the old memory, which stays valid.
	start := len(e.bytes)
	e.bytes = append(append(e.bytes, key...), r.value...)
	mid, end := start+len(key), len(e.bytes)
	r.value = e.bytes[mid:end:end]
	e.headers = append(e.headers, storage.Located{Offset: storage.Offset(r.offset), Record: r.record(e.bytes[start:mid:mid])})
	return nil
}

// visitEntity visits the current entity, if there is one. All of its headers have been read.
func (e *entityScan) visitEntity() error {
	if !e.open {
		return nil
	}
	e.open = false
	err := e.visit(e.entity, e.headers, e.hasPending[string(e.entity)])
	e.headers, e.bytes = e.headers[:0], e.bytes[:0]
	return err
}
