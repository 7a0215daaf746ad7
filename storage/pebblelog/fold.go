package pebblelog

import (
	"fmt"
	"math"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
)

// maxFoldChunk is the maximum size of a chunk: a part of the log that is read into memory and copied to the key table in one
// pebble batch. The records that typically wait to be copied should fit into one chunk. Otherwise a start after a crash would
// rewrite the rows of all busy keys once for each chunk.
const maxFoldChunk = 4 << 20

// maxFolds limits how many shards copy records to the key table at the same time, which bounds the memory for these records.
// After a crash, the clients' requests make all shards start copying at once.
const maxFolds = 4

// queueFold queues a shard for copying its log to the key table, if too many records wait to be copied. The limit may be exceeded
// in this shard, or in all shards together.
func (b *Backend) queueFold(s *shard) {
	long := b.tailsExceed(0) || s.tailWeight().due >= b.opts.FoldBytes
	if long && s.foldQueued.CompareAndSwap(false, true) {
		b.foldQueue.add(s)
	}
}

// foldLoop copies the recent records of the queued shards to the key table. While the limits for all shards together are
// exceeded, it also copies the records of the shards with the largest backlog.
func (b *Backend) foldLoop() {
	var shards []*shard
	for {
		var ok bool
		if shards, ok = b.foldQueue.take(shards); !ok {
			return
		}
		for _, s := range shards {
			s.foldQueued.Store(false)
			if s.tailWeight().due >= b.opts.FoldBytes && !b.foldShard(s, s.endOfNextFold()) {
				return
			}
		}
		b.shortenTails(0)
	}
}

// shortenTails copies records from the logs to the key table. It stops when the uncopied records of all shards together are at
// most excess bytes above their size limits. It also stops if the backend fails, or if none of the records that it tries to copy
// is durable yet.
func (b *Backend) shortenTails(excess int64) {
	for b.tailsExceed(excess) {
		s, folds := b.longestTail(), b.counts.folds.count.Load()
		if !b.foldShard(s, s.endOfNextFold()) || b.counts.folds.count.Load() == folds {
			return
		}
	}
}

// longestTail returns the shard whose records should be copied to the key table next. Two limits apply to the waiting records
// (see Backend.excess). longestTail picks the limit that is exceeded by more, and returns the shard that contributes most to it.
func (b *Backend) longestTail() *shard {
	var longest *shard
	var most int64
	due, charged := b.excess()
	for _, s := range b.allShards() {
		w := s.tailWeight()
		size := w.due
		if charged > due {
			size = w.charged
		}
		if longest == nil || size > most {
			longest, most = s, size
		}
	}
	return longest
}

func (b *Backend) foldShard(s *shard, to storage.Offset) bool {
	if err := s.foldUpTo(to); err != nil {
		b.fail(fmt.Errorf("fold: %w", err))
		return false
	}
	return true
}

// fold brings the key table up to date: it copies the latest durable record of each key from the log.
//
// The rows and the offset at which the copy ends are written in one pebble batch without a sync. A crash may undo that batch. The
// records are then still in the log, and are copied again.
func (s *shard) fold() error { return s.foldUpTo(math.MaxInt64) }

// foldUpTo is like fold, for the durable batches that begin below an offset.
func (s *shard) foldUpTo(to storage.Offset) error {
	s.folding.Lock()
	defer s.folding.Unlock()
	s.mu.Lock()
	size := s.tail.sizeBelow(to)
	s.mu.Unlock()
	return s.foldTail(to, storage.Offset(s.durable.Load()), size)
}

// foldForRead copies the records that a read needs to the key table, even if newer records are about to supersede them. The
// callback end returns the offset up to which to copy, or 0 if the key table already has those records. The callback runs with
// shard.mu held.
//
// foldForRead returns an iterator over a snapshot of the database, and the caller must read from that iterator. A later copy
// skips superseded records, so it may leave the key table with only some of the records of one Append.
func (s *shard) foldForRead(end func() storage.Offset) (*pebble.Iterator, error) {
	s.mu.Lock()
	folded := s.tail.folded
	s.mu.Unlock()
	iter, err := s.b.db.NewIter(nil)
	s.mu.Lock()
	isComplete := end() == 0 && s.tail.folded == folded // if true, the snapshot's key table has all needed records
	s.mu.Unlock()
	if err != nil || isComplete {
		return iter, err
	}
	iter.Close()
	s.folding.Lock()
	defer s.folding.Unlock()
	durable := storage.Offset(s.durable.Load()) // read before end(), so that end() covers every needed record below this offset
	s.mu.Lock()
	to := end()
	size := s.tail.sizeBelow(to)
	s.mu.Unlock()
	if err := s.foldTail(to, durable, size); err != nil {
		return nil, err
	}
	return s.b.db.NewIter(nil)
}

// wholeTail makes foldForRead copy all durable records to the key table.
func wholeTail() storage.Offset { return math.MaxInt64 }

// foldTail copies the log to the key table, up to the offset in the argument to. The argument tailBytes estimates how many bytes
// that is. The argument durable is the end of the durable log.
//
// foldTail skips a superseded record only if its replacement lies below that end. Otherwise the key table could lack the skipped
// record while its replacement cannot be copied yet.
//
// REQUIRES: shard.folding held.
func (s *shard) foldTail(to, durable storage.Offset, tailBytes int64) error {
	to = min(to, durable)
	for s.meta.folded < to {
		began := time.Now()
		size, err := s.foldChunk(to, durable, tailBytes)
		if err != nil {
			return fmt.Errorf("shard %d: %w", s.id, err)
		}
		s.b.counts.folds.done(size, began)
		s.mu.Lock()
		s.tail.dropFolded(s.meta.folded)
		s.mu.Unlock()
	}
	if s.needsCleaning() {
		s.b.queueClean(s)
	}
	return nil
}

// foldChunk copies up to maxFoldChunk bytes of the log to the key table, and returns the number of bytes.
//
// REQUIRES: shard.folding held.
func (s *shard) foldChunk(to, durable storage.Offset, tailBytes int64) (size int64, err error) {
	s.b.foldSlots <- struct{}{}
	f := foldPool.Get().(*fold)
	defer func() {
		f.reset()
		foldPool.Put(f)
		<-s.b.foldSlots
		if err != nil {
			s.pending = nil // the failed fold may have left partial changes in s.pending
		}
	}()
	f.shard = s
	if s.pending == nil {
		if err := s.loadPendingRecords(); err != nil {
			return 0, err
		}
	}
	folded, err := f.read(s.meta.folded, to, durable, tailBytes)
	if err != nil {
		return 0, err
	}
	f.buildRows()
	next := s.meta
	next.folded = folded
	next.written += f.storedBytes - f.deadBytes()
	disposed, err := f.disposedBytes()
	if err != nil {
		return 0, err
	}
	if err := f.write(next); err != nil {
		return 0, err
	}
	s.meta, s.disposed = next, s.disposed+disposed
	s.b.counts.rows.Add(int64(len(f.rows)))
	f.markPendingStored()
	return f.readBytes, nil
}
