package pebblelog

import (
	"bytes"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
)

// reindex adapts the key table of a shard after another release has changed the Index, and stores the Index's version. If the
// current Index would store any row under a different key, reindex rebuilds the whole table in one pebble batch. Most tables have
// no such row, so reindex only reads them.
//
// REQUIRES: shard.opening held, and no other use of the shard.
func (s *shard) reindex() error {
	prefix := shardKey(nil, spaceKeys, s.id)
	end := prefixEnd(bytes.Clone(prefix))
	iter, err := s.b.db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: end})
	if err != nil {
		return err
	}
	batch := s.b.db.NewBatch()
	defer batch.Close()
	if s.hasMisplacedRow(iter) {
		err = batch.DeleteRange(prefix, end, nil)
		for ok := iter.First(); ok && err == nil; ok = iter.Next() {
			err = s.reindexRow(batch, iter)
		}
	}
	if err = errors.Join(err, iter.Error(), iter.Close()); err != nil {
		return err
	}
	s.meta.index, s.pending = s.b.opts.IndexVersion, nil
	if err := batch.Set(shardKey(nil, spaceMeta, s.id), s.meta.encode(), nil); err != nil {
		return err
	}
	return s.b.write(batch, false)
}

// hasMisplacedRow reports whether the current Index would store some row under a different key. A damaged row counts too, so that
// the rebuild reports it.
func (s *shard) hasMisplacedRow(iter *pebble.Iterator) bool {
	var scratch, place []byte
	for ok := iter.First(); ok; ok = iter.Next() {
		if iter.Key()[regionKeySize-1] == regionPending {
			at, err := splitPending(iter.Key(), scratch[:0])
			if err != nil {
				return true
			}
			entity, class := s.b.index(s.id, at.key)
			scratch, place = at.entity, pendingKey(place[:0], s.id, entity, class, at.key, at.producer)
		} else {
			stored, key, isPresence, err := splitRow(iter.Key(), scratch[:0])
			if err != nil {
				return true
			}
			scratch = stored
			if isPresence {
				continue
			}
			entity, class := s.b.index(s.id, key)
			place = rowKey(place[:0], s.id, entity, class, key)
		}
		if !bytes.Equal(place, iter.Key()) {
			return true
		}
	}
	return false
}

func (s *shard) reindexRow(batch *pebble.Batch, iter *pebble.Iterator) error {
	if iter.Key()[regionKeySize-1] == regionPending {
		return s.reindexPending(batch, iter)
	}
	_, key, isPresence, err := splitRow(iter.Key(), nil)
	if err != nil || isPresence {
		return err
	}
	r, err := s.rowAt(iter)
	if err != nil {
		return err
	}
	value, err := iter.ValueAndErr()
	if err != nil {
		return err
	}
	entity, class := s.b.index(s.id, key)
	if err := batch.Set(rowKey(nil, s.id, entity, class, key), value, nil); err != nil {
		return err
	}
	if class == storage.Orphan || r.value == nil {
		return nil
	}
	return batch.Set(presenceKey(nil, s.id, entity), nil, nil)
}

func (s *shard) reindexPending(batch *pebble.Batch, iter *pebble.Iterator) error {
	at, err := splitPending(iter.Key(), nil)
	if err != nil {
		return err
	}
	value, err := iter.ValueAndErr()
	if err != nil {
		return err
	}
	entity, class := s.b.index(s.id, at.key)
	if err := batch.Set(pendingKey(nil, s.id, entity, class, at.key, at.producer), value, nil); err != nil || class == storage.Orphan {
		return err
	}
	return batch.Set(presenceKey(nil, s.id, entity), nil, nil)
}
