package pebblelog

import (
	"bytes"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
)

var _ storage.Compactor = (*Backend)(nil)

// useShard registers a use of a shard, and brings its key table up to date. The shard need not be open. The returned function
// ends the use, and Close waits for that.
func (b *Backend) useShard(id storage.ShardID, operation string) (s *shard, done func(), err error) {
	if id < 0 || id > maxShard {
		return nil, nil, fmt.Errorf("%s shard %d: ids are 0 to %d", operation, id, maxShard)
	}
	if !b.beginUse() {
		return nil, nil, fmt.Errorf("%s shard %d: %w", operation, id, storage.ErrClosed)
	}
	s = b.shard(id)
	if err = s.ensureLoaded(); err == nil {
		err = s.fold()
	}
	if err != nil {
		b.uses.Done()
		return nil, nil, fmt.Errorf("%s shard %d: %w", operation, id, err)
	}
	return s, b.uses.Done, nil
}

// DurableEnd returns the offset after the last durable record of a shard.
func (b *Backend) DurableEnd(id storage.ShardID) (storage.Offset, error) {
	s, done, err := b.useShard(id, "read")
	if err != nil {
		return 0, err
	}
	defer done()
	return storage.Offset(s.durable.Load()), nil
}

// Latest implements storage.Compactor with one scan of the key table.
func (b *Backend) Latest(id storage.ShardID, visit func(storage.Offset, storage.Record) error) error {
	return b.latest(id, nil, visit)
}

// LatestExcept implements storage.SkippingCompactor.
func (b *Backend) LatestExcept(id storage.ShardID, prefix []byte, visit func(storage.Offset, storage.Record) error) error {
	return b.latest(id, rowKey(nil, id, nil, storage.Orphan, prefix), visit)
}

// latest implements Latest and LatestExcept. The argument skipped is a key prefix, or nil. Rows whose keys have that prefix are
// left out.
func (b *Backend) latest(id storage.ShardID, skipped []byte, visit func(storage.Offset, storage.Record) error) error {
	s, done, err := b.useShard(id, "read")
	if err != nil {
		return err
	}
	defer done()
	iter, err := s.foldForRead(wholeTail)
	if err != nil {
		return fmt.Errorf("read shard %d: %w", id, err)
	}
	defer iter.Close()
	setPrefix(iter, shardKey(nil, spaceKeys, id))
	var scratch []byte
	for ok := iter.First(); ok && !b.stopping.Load(); ok = iter.Next() {
		if skipped != nil && bytes.HasPrefix(iter.Key(), skipped) && !iter.SeekGE(prefixEnd(bytes.Clone(skipped))) {
			break
		}
		if err := s.latestAt(iter, &scratch, visit); err != nil {
			return err
		}
	}
	if err := iter.Error(); err != nil {
		return fmt.Errorf("read shard %d: %w", id, err)
	}
	if b.stopping.Load() {
		return fmt.Errorf("read shard %d: %w", id, storage.ErrClosed)
	}
	return nil
}

// latestAt visits the record of the iterator's current row. It skips presence rows, which only say that an entity exists.
func (s *shard) latestAt(iter *pebble.Iterator, scratch *[]byte, visit func(storage.Offset, storage.Record) error) error {
	if iter.Key()[regionKeySize-1] == regionPending {
		at, err := splitPending(iter.Key(), (*scratch)[:0])
		if err != nil {
			return fmt.Errorf("read shard %d: %w", s.id, err)
		}
		*scratch = at.entity
		r, err := s.rowAt(iter)
		if err != nil {
			return err
		}
		return visit(storage.Offset(r.offset), r.pendingRecord(at.key, at.producer))
	}
	entity, key, isPresence, err := splitRow(iter.Key(), (*scratch)[:0])
	if err != nil {
		return fmt.Errorf("read shard %d: %w", s.id, err)
	}
	*scratch = entity
	if isPresence {
		return nil
	}
	r, err := s.rowAt(iter)
	if err != nil {
		return err
	}
	return visit(storage.Offset(r.offset), r.record(key))
}

// Purge implements storage.Compactor.
func (b *Backend) Purge(id storage.ShardID, forget func(key []byte) bool) error {
	return b.PurgeAt(id, func(_ storage.Offset, key []byte) bool { return forget(key) })
}

// PurgeAt is like Purge, but the function forget also gets the tombstone's offset.
func (b *Backend) PurgeAt(id storage.ShardID, forget func(at storage.Offset, key []byte) bool) error {
	s, done, err := b.useShard(id, "purge")
	if err != nil {
		return err
	}
	defer done()
	if err := s.clean(b.opts.Now(), forget); err != nil {
		return fmt.Errorf("purge: %w", err)
	}
	if b.stopping.Load() { // the cleaning may be incomplete
		return fmt.Errorf("purge shard %d: %w", id, storage.ErrClosed)
	}
	return nil
}
