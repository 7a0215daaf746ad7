package pebblelog

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/internal/spacefs"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// maxCleanChunk is the size at which a cleaning writes its pebble batch and begins another.
const maxCleanChunk = 2 << 20

// Under an even load, all shards need a cleaning at the same time. So the cleaner rests between two shards, and leaves the CPU to clients.
const (
	restPerCleaning = 9 // the length of a rest, as a multiple of the previous cleaning's duration
	maxCleaningRest = 2 * time.Second
	// maxCleaningBacklog limits how far the cleaner may fall behind. The cleaner stops resting between shards once a shard's log
	// has grown by this many times the amount that triggers a cleaning.
	maxCleaningBacklog = 3
)

// needsCleaning reports whether so much was written since the last cleaning that half of the log may be superseded.
//
// REQUIRES: shard.folding held.
func (s *shard) needsCleaning() bool {
	return s.meta.written > max(s.b.opts.CleanBytes, s.meta.live) || s.hasShrunk()
}

// hasShrunk reports whether much of the shard's data was deleted since the last cleaning (see Options.IsDisposable).
//
// REQUIRES: shard.folding held.
func (s *shard) hasShrunk() bool {
	return s.disposed > max(s.b.opts.CleanBytes/16, s.meta.live/2)
}

// isCleaningUrgent reports whether the shard's queued cleaning should run without a delay. That is so if the log has grown far
// beyond the size at which a cleaning is due, or if much of its data was deleted.
func (s *shard) isCleaningUrgent() bool {
	if !s.cleanQueued.Load() {
		return false
	}
	s.folding.Lock()
	defer s.folding.Unlock()
	return s.meta.written/maxCleaningBacklog > max(s.b.opts.CleanBytes, s.meta.live) || s.hasShrunk()
}

func (b *Backend) queueClean(s *shard) {
	if s.cleanQueued.CompareAndSwap(false, true) {
		b.cleanQueue.add(s)
	}
}

func (b *Backend) cleanLoop() {
	var shards []*shard
	var rested time.Time
	for {
		var ok bool
		if shards, ok = b.cleanQueue.take(shards); !ok {
			return
		}
		for _, s := range shards {
			// Rest between two cleanings, unless any shard needs one urgently. Check all shards, because the rest delays the
			// whole queue.
			if time.Now().Before(rested) && !slices.ContainsFunc(b.allShards(), (*shard).isCleaningUrgent) {
				select {
				case <-time.After(time.Until(rested)):
				case <-b.untilClose.Done():
				}
			}
			s.cleanQueued.Store(false)
			s.folding.Lock()
			wants, hasShrunk := s.needsCleaning(), s.hasShrunk()
			s.folding.Unlock()
			if !wants || b.stopping.Load() {
				continue
			}
			began := time.Now()
			err := s.cleanIfRoom(nil)
			rested = time.Now().Add(min(restPerCleaning*time.Since(began), maxCleaningRest))
			if err == nil && hasShrunk {
				err = s.compact()
			}
			if err != nil && !errors.Is(err, spacefs.ErrPostponed) { // a later cleaning finishes a postponed one
				b.fail(fmt.Errorf("clean: %w", err))
				return
			}
		}
	}
}

// clean deletes superseded records from the part of the log that has been copied to the key table. A record is live if a row of
// the key table has its offset. A control record is live if a row depends on it.
//
// A tombstone expires after Options.TombstoneRetention. It expires at once if Options.IsDisposable or the function forget returns
// true for its key. The argument forget may be nil. The row of an expired tombstone is deleted first. Its record in the log is
// then deleted like a superseded one.
//
// A cleaning writes several pebble batches, from the start of the log to its end. So a tombstone never disappears before the
// records that it deletes, even after a crash. In the same way, an abort marker never disappears before the aborted records.
func (s *shard) clean(now time.Time, forget func(at storage.Offset, key []byte) bool) error {
	return s.cleanUntil(now, forget, func() bool { return false })
}

// cleanIfRoom is like clean, but stops early while the disk has no room for compactions. It then returns spacefs.ErrPostponed at
// the first batch that it would have to rewrite. A rewrite needs more space at first, because only a compaction removes the old
// copy of the batch. So rewrites would use up the reserved disk space.
func (s *shard) cleanIfRoom(forget func(at storage.Offset, key []byte) bool) error {
	return s.cleanUntil(s.b.opts.Now(), forget, s.b.lacksRoom.Load)
}

func (s *shard) cleanUntil(now time.Time, forget func(at storage.Offset, key []byte) bool, lacksRoom func() bool) error {
	began := time.Now()
	s.cleaning.Lock()
	defer s.cleaning.Unlock()
	s.folding.Lock()
	folded, disposed := s.meta.folded, s.disposed
	s.folding.Unlock()
	live, expired, err := s.liveOffsets(folded, now.Add(-s.b.opts.TombstoneRetention).UnixMilli(), forget)
	if err != nil {
		return fmt.Errorf("shard %d: %w", s.id, err)
	}
	if err := s.dropRows(expired); err != nil {
		return fmt.Errorf("shard %d: %w", s.id, err)
	}
	c := cleaning{shard: s, folded: folded, live: live, lacksRoom: lacksRoom}
	if err := c.run(); err != nil {
		return fmt.Errorf("shard %d: %w", s.id, err)
	}
	if s.b.stopping.Load() {
		return nil // the cleaning may be incomplete, so the next start cleans again
	}
	s.folding.Lock()
	s.meta.written, s.meta.live, s.disposed = 0, c.kept, s.disposed-disposed
	s.b.counts.cleans.done(c.kept, began)
	s.folding.Unlock()
	return nil
}

// expiredRow is the row of an expired tombstone.
type expiredRow struct {
	row    []byte
	offset int64
}

// liveOffsets scans the shard's key table. It returns the sorted offsets of the records that must stay in the log, and the
// expired tombstones. The argument folded is the offset up to which the log has been copied to the key table. The results cover
// only the log below that offset.
func (s *shard) liveOffsets(folded storage.Offset, expiry int64, forget func(storage.Offset, []byte) bool) (live []int64, expired []expiredRow, err error) {
	prefix := shardKey(nil, spaceKeys, s.id)
	iter, err := s.b.db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: prefixEnd(bytes.Clone(prefix))})
	if err != nil {
		return nil, nil, err
	}
	defer iter.Close()
	for ok := iter.First(); ok; ok = iter.Next() {
		value, err := iter.ValueAndErr()
		if err != nil {
			return nil, nil, err
		}
		if len(value) == 0 {
			continue // a presence row, which only says that an entity exists
		}
		r, err := parseRow(value)
		if err != nil {
			return nil, nil, err
		}
		// The argument folded is the offset at which this cleaning ends. The key table may have newer rows, for records at or
		// above that offset. The cleaning ignores those records.
		if r.kind == rowCommitted && r.control < int64(folded) {
			live = append(live, r.control)
		}
		switch {
		case r.offset >= int64(folded):
		case r.kind == rowTombstone && (r.timestamp < expiry || s.isDisposable(iter.Key()) || forget != nil && forgetsRow(iter.Key(), r.offset, forget)):
			expired = append(expired, expiredRow{bytes.Clone(iter.Key()), r.offset})
		default:
			live = append(live, r.offset)
		}
	}
	slices.Sort(live)
	return slices.Compact(live), expired, iter.Error() // several rows can depend on one control record
}

func (s *shard) isDisposable(row []byte) bool {
	return row[regionKeySize-1] == regionOrphans && forgetsRow(row, 0, func(_ storage.Offset, key []byte) bool { return s.b.opts.IsDisposable(key) })
}

// forgetsRow calls forget with the record key of a row, and returns its result. The row must not be a pending one.
func forgetsRow(row []byte, offset int64, forget func(storage.Offset, []byte) bool) bool {
	_, key, _, err := splitRow(row, nil)
	return err == nil && forget(storage.Offset(offset), key)
}

// dropRows deletes the rows of expired tombstones, except those that a newer record has replaced meanwhile.
func (s *shard) dropRows(expired []expiredRow) error {
	if len(expired) == 0 {
		return nil
	}
	s.folding.Lock()
	defer s.folding.Unlock()
	batch := s.b.db.NewBatch()
	defer batch.Close()
	for _, e := range expired {
		value, closer, err := s.b.db.Get(e.row)
		if err != nil {
			return fmt.Errorf("key %x: %w", e.row, err)
		}
		r, err := parseRow(value)
		if err = errors.Join(err, closer.Close()); err != nil {
			return err
		}
		if r.offset == e.offset {
			if err := batch.Delete(e.row, nil); err != nil {
				return err
			}
		}
	}
	return s.b.write(batch, false)
}

// cleaning is one pass over a shard's log.
type cleaning struct {
	shard  *shard
	folded storage.Offset
	live   []int64 // live offsets that the pass has not reached yet
	batch  *pebble.Batch
	// Buffers for one record batch: all of its records, its live records, and the live records in compressed form.
	plain, buf, compressed []byte

	lacksRoom func() bool
	kept      int64 // bytes that stay in the log
}

// run visits the batches with live records, and deletes the others.
func (c *cleaning) run() error {
	s := c.shard
	iter, err := s.b.db.NewIter(&pebble.IterOptions{LowerBound: logKey(nil, s.id, 0), UpperBound: logKey(nil, s.id, c.folded)})
	if err != nil {
		return err
	}
	defer iter.Close()
	c.batch = s.b.db.NewBatch()
	defer func() { c.batch.Close() }()
	for ok := iter.First(); ok && !s.b.stopping.Load(); ok = iter.Next() {
		if len(c.live) == 0 {
			if err := c.deleteBatches(baseOffset(iter.Key()), c.folded); err != nil {
				return err
			}
			break
		}
		batch, err := c.nextLive(iter)
		if err != nil {
			return err
		}
		if err := c.cleanBatch(batch); err != nil {
			return err
		}
		if c.batch.Len() >= maxCleanChunk {
			if err := c.apply(); err != nil {
				return err
			}
		}
	}
	if err := iter.Error(); err != nil {
		return err
	}
	return c.apply()
}

// nextLive moves the iterator to the batch with the next live record, and deletes the batches before it. It steps through those
// batches instead of seeking, because most gaps are short, and each change of the iterator's direction is slow.
func (c *cleaning) nextLive(iter *pebble.Iterator) (recordbatch.Batch, error) {
	from := baseOffset(iter.Key())
	for ok := true; ok; ok = iter.Next() {
		batch, err := parseBatch(iter)
		if err != nil {
			return batch, err
		}
		if batch.BaseOffset > c.live[0] {
			break
		}
		if batch.NextOffset() > c.live[0] {
			return batch, c.deleteBatches(from, storage.Offset(batch.BaseOffset))
		}
	}
	if iter.Error() == nil {
		c.panicMissing(storage.Offset(c.live[0]))
	}
	return recordbatch.Batch{}, iter.Error()
}

func (c *cleaning) deleteBatches(from, to storage.Offset) error {
	if from == to {
		return nil
	}
	return c.batch.DeleteRange(logKey(nil, c.shard.id, from), logKey(nil, c.shard.id, to), nil)
}

func (c *cleaning) panicMissing(offset storage.Offset) {
	panic(fmt.Sprintf("pebblelog: shard %d: the log has no record at offset %d, which the key table refers to", c.shard.id, offset))
}

// cleanBatch deletes the superseded records of a batch that also has live ones.
func (c *cleaning) cleanBatch(stored recordbatch.Batch) (err error) {
	batch := stored
	n, _ := slices.BinarySearch(c.live, batch.NextOffset())
	live := c.live[:n]
	c.live = c.live[n:]
	if len(live) == int(batch.Count) {
		c.kept += int64(len(batch.Bytes()))
		return nil
	}
	if c.lacksRoom() {
		if err := c.apply(); err != nil {
			return err
		}
		return spacefs.ErrPostponed
	}
	if stored.Compressed() {
		if batch, c.plain, err = stored.AppendUncompressed(c.plain[:0]); err != nil {
			return err
		}
	}
	c.buf, err = batch.Filter(c.buf[:0], func(r *recordbatch.Record) bool {
		if len(live) == 0 || live[0] != r.Offset {
			return false
		}
		live = live[1:]
		return true
	})
	if err != nil {
		return err
	}
	if len(live) > 0 {
		c.panicMissing(storage.Offset(live[0]))
	}
	c.compressed = recordbatch.Compress(c.compressed[:0], c.buf)
	c.kept += int64(len(c.compressed))
	return c.batch.Set(logKey(nil, c.shard.id, storage.Offset(batch.BaseOffset)), c.compressed, nil)
}

func (c *cleaning) apply() error {
	if c.batch.Empty() {
		return nil
	}
	if err := c.shard.b.write(c.batch, false); err != nil {
		return err
	}
	c.batch.Reset()
	return nil
}
