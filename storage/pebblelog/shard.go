package pebblelog

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// maxBatchSize is the size at which a record batch is closed and a new one begins. A batch of this size has room for
// the records that arrive during a sync. It is still small enough to be read and rewritten as a whole.
const maxBatchSize = 1 << 20

// shard is the state of one shard. It outlives the Logs through which the shard is opened.
type shard struct {
	b  *Backend
	id storage.ShardID

	opening sync.Mutex  // held while the shard is opened or loaded
	loaded  atomic.Bool // changes only while the mutex opening is held

	durable atomic.Int64 // the end of the last synced write set

	mu          sync.Mutex
	log         *Log // the open Log; earlier ones are fenced
	end         storage.Offset
	reportedEnd storage.Offset // the latest offset that the Log's durable callback got
	reported    sync.Cond      // reportedEnd has changed, or the backend has failed
	tail        tailIndex

	// The write set for the next commit.
	writeSet      []*recordbatch.Builder // no batch is empty
	writeSetLog   *Log                   // the Log that appended the records
	writeSetBegan time.Time              // when the first record was appended, or when its lazy records stopped waiting
	isLazy        bool                   // the write set has only lazy records, and they still wait
	// fullSets are earlier write sets that have reached the size fullEntry. Each waits to be proposed in a separate raft entry.
	// They occur only in a quorum.
	fullSets []writeSet

	foldQueued  atomic.Bool
	cleanQueued atomic.Bool

	folding  sync.Mutex // guards meta, disposed, pending and writes to the key table
	meta     meta
	disposed int64           // bytes deleted from the key table since the last cleaning, of keys that Options.IsDisposable accepts
	pending  *pendingRecords // nil if the pending records must first be read from the key table

	cleaning sync.Mutex // guards the part of the log that was copied to the key table; locked before shard.folding
}

func newShard(b *Backend, id storage.ShardID) *shard {
	s := &shard{b: b, id: id}
	s.tail.init(func(key []byte) ([]byte, storage.Class) { return b.index(id, key) }, &b.tails)
	s.tail.replicated = b.opts.Replicated
	s.reported.L = &s.mu
	return s
}

// fence closes the shard's open Log. When it returns, all records of that Log are durable and reported.
func (s *shard) fence(leader *Leader) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := leader.Err(); err != nil {
		return err // the caller's term has ended, so it must not close a Log that may belong to a later term
	}
	s.log = nil
	s.hurry()
	for s.reportedEnd < s.end && s.b.err() == nil && leader.Err() == nil {
		s.reported.Wait()
	}
	return cmp.Or(s.b.err(), leader.Err())
}

// ensureLoaded loads the shard if necessary. It does not lock shard.opening if the shard is already loaded. Otherwise it could
// deadlock: Apply calls ensureLoaded, and Open may hold that lock while it waits for Apply.
func (s *shard) ensureLoaded() error {
	if s.loaded.Load() {
		return nil
	}
	s.opening.Lock()
	defer s.opening.Unlock()
	return s.load()
}

// load finds the end of the log, and brings the key table up to date with it. Only the first call does anything.
//
// REQUIRES: shard.opening held.
func (s *shard) load() error {
	if s.loaded.Load() {
		return nil
	}
	if err := s.loadMeta(); err != nil {
		return err
	}
	end, tailBytes, err := s.findEnd()
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.end, s.reportedEnd = end, end
	s.mu.Unlock()
	s.durable.Store(int64(end))
	s.folding.Lock()
	defer s.folding.Unlock()
	// Copy the remaining records to the key table now, and do not add their size to Backend.tails. Otherwise foldLoop would also
	// try to copy them, and would end the process if the shard is unreadable.
	if err := s.foldTail(end, end, tailBytes); err != nil {
		return err
	}
	s.loaded.Store(true)
	return nil
}

func (s *shard) loadMeta() error {
	value, closer, err := s.b.db.Get(shardKey(nil, spaceMeta, s.id))
	if errors.Is(err, pebble.ErrNotFound) {
		s.meta = meta{index: s.b.opts.IndexVersion}
		return nil
	}
	if err != nil {
		return err
	}
	s.meta, err = parseMeta(value)
	if err = errors.Join(err, closer.Close()); err != nil {
		return err
	}
	if s.meta.index != s.b.opts.IndexVersion {
		return s.reindex()
	}
	return nil
}

// findEnd returns the end of the log, and the uncompressed size of its tail: the part that is not in the key table yet. Cleaning
// never removes batches of the tail, so the tail has no gaps. A gap means that one of pebble's files is missing, which pebble
// itself does not notice.
func (s *shard) findEnd() (end storage.Offset, tailBytes int64, err error) {
	iter, err := s.logIter(s.meta.folded)
	if err != nil {
		return 0, 0, err
	}
	end = s.meta.folded
	for ok := iter.First(); ok; ok = iter.Next() {
		batch, err := parseBatch(iter)
		if err == nil && storage.Offset(batch.BaseOffset) != end {
			err = fmt.Errorf("%w: the log continues at offset %d after %d: the records between them are missing", storage.ErrCorrupt, batch.BaseOffset, end)
		}
		if err != nil {
			return 0, 0, errors.Join(err, iter.Close())
		}
		end = storage.Offset(batch.NextOffset())
		size, err := batch.UncompressedSize()
		if err != nil {
			return 0, 0, errors.Join(err, iter.Close())
		}
		tailBytes += int64(size)
	}
	return end, tailBytes, errors.Join(iter.Error(), iter.Close())
}

// logIter returns an iterator over the batches that begin at the given offset or later.
func (s *shard) logIter(from storage.Offset) (*pebble.Iterator, error) {
	return s.b.db.NewIter(&pebble.IterOptions{
		LowerBound: logKey(nil, s.id, from),
		UpperBound: prefixEnd(shardKey(nil, spaceLog, s.id)),
	})
}

// parseBatch returns the iterator's current batch, which is valid until the iterator moves.
func parseBatch(iter *pebble.Iterator) (recordbatch.Batch, error) {
	value, err := iter.ValueAndErr()
	if err != nil {
		return recordbatch.Batch{}, err
	}
	return checkBatch(baseOffset(iter.Key()), value)
}

// uncompressedBatch returns the iterator's current batch, uncompressed. It is valid until the iterator moves or the
// buffer scratch is used again.
func uncompressedBatch(iter *pebble.Iterator, scratch []byte) (recordbatch.Batch, []byte, error) {
	batch, err := parseBatch(iter)
	if err != nil || !batch.Compressed() {
		return batch, scratch, err
	}
	return batch.AppendUncompressed(scratch[:0])
}

// checkBatch parses the batch that is stored under a base offset.
func checkBatch(base storage.Offset, value []byte) (recordbatch.Batch, error) {
	batch, err := recordbatch.Parse(value, int64(base))
	if err != nil {
		return batch, fmt.Errorf("log at offset %d: %w", base, err)
	}
	if batch.BaseOffset != int64(base) || len(batch.Bytes()) != len(value) {
		return batch, fmt.Errorf("%w: log at offset %d: the batch has base offset %d and uses %d of %d bytes",
			storage.ErrCorrupt, base, batch.BaseOffset, len(batch.Bytes()), len(value))
	}
	return batch, nil
}

// Log is the log of one shard. It is valid until the shard is opened again.
type Log struct {
	shard   *shard
	durable func(storage.Offset, error)
	leader  *Leader // nil outside a quorum
	failed  bool    // the durable callback has received an error; owned by the report loop
}

// checkUsable returns an error if the backend has failed or the log is closed.
//
// REQUIRES: shard.mu held.
func (l *Log) checkUsable(operation string) error {
	if err := cmp.Or(l.shard.b.err(), l.leader.Err()); err != nil {
		return fmt.Errorf("%s shard %d: %w", operation, l.shard.id, err)
	}
	if l.shard.log != l {
		return fmt.Errorf("%s shard %d: %w", operation, l.shard.id, storage.ErrClosed)
	}
	return nil
}

// End implements storage.Log.
func (l *Log) End() storage.Offset {
	l.shard.mu.Lock()
	defer l.shard.mu.Unlock()
	return l.shard.end
}

// Current implements storage.Log.
func (l *Log) Current() bool { return l.leader == nil || l.leader.Current() }

// Confirm implements storage.Log.
func (l *Log) Confirm(confirmed func()) {
	r := durableReport{log: l, confirmed: confirmed}
	if l.leader == nil {
		l.shard.b.reportQueue.add(r)
	} else {
		l.leader.queue.add(request{confirmation: r})
	}
}

// Append implements storage.Log. It encodes the records into the shard's write set, which becomes part of the next
// commit.
func (l *Log) Append(recs []storage.Record) error { return l.append(recs, false) }

// AppendLazily implements storage.Log. The records wait for up to maxLazyWait.
func (l *Log) AppendLazily(recs []storage.Record) error {
	l.shard.b.cutting.Lock()
	defer l.shard.b.cutting.Unlock()
	return l.append(recs, true)
}

// Hurry implements storage.Log.
func (l *Log) Hurry() {
	l.shard.mu.Lock()
	defer l.shard.mu.Unlock()
	l.shard.hurry()
}

// hurry starts a commit if the write set has lazy records that still wait.
//
// REQUIRES: shard.mu held.
func (s *shard) hurry() {
	if !s.isLazy {
		return
	}
	s.endLaziness()
	if leader := s.writeSetLog.leader; leader != nil {
		leader.queue.hurry()
	} else {
		s.b.commitQueue.hurry()
	}
}

// endLaziness notes that the lazy records have stopped waiting. The statistics leave out that wait, because it says nothing about
// the disk.
//
// REQUIRES: shard.mu held.
func (s *shard) endLaziness() {
	if s.isLazy {
		s.isLazy, s.writeSetBegan = false, time.Now()
	}
}

// enqueue queues the shard's new write set for the next commit.
//
// REQUIRES: shard.mu held.
func (l *Log) enqueue(isLazy bool) {
	s := l.shard
	s.writeSetBegan, s.isLazy = time.Now(), isLazy
	switch {
	case l.leader == nil && isLazy:
		s.b.commitQueue.addLazily(s)
	case l.leader == nil:
		s.b.commitQueue.add(s)
	case isLazy:
		l.leader.queue.addLazily(request{shard: s})
	default:
		l.leader.queue.add(request{shard: s})
	}
}

func (l *Log) append(recs []storage.Record, isLazy bool) error {
	s := l.shard
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := l.checkUsable("append to"); err != nil {
		return err
	}
	if len(recs) == 0 {
		return nil
	}
	if l.leader != nil && sizeOfBatches(s.writeSet) >= fullEntry {
		s.fullSets = append(s.fullSets, s.cutWriteSet())
	}
	if len(s.writeSet) == 0 {
		l.enqueue(isLazy)
	} else if !isLazy {
		s.hurry()
	}
	s.writeSetLog = l
	for i := range recs {
		r := &recs[i]
		s.batchFor(r.Txn).Append(r.Key, r.Value, r.Time.UnixMilli())
		s.tail.addRecord(r, s.end, i == 0)
		s.end++
	}
	return nil
}

// batchFor returns the batch for the next record. As in Kafka, all records of a batch belong to the same transaction or
// to none. The batches of a step are always in the same commit.
func (s *shard) batchFor(txn storage.Txn) *recordbatch.Builder {
	if n := len(s.writeSet); n > 0 {
		if b := s.writeSet[n-1]; b.Txn() == txn && !txn.Kind.Control() && b.Len() < maxBatchSize {
			return b
		}
	}
	b := s.b.builders.Get().(*recordbatch.Builder)
	b.Reset(int64(s.end), txn)
	s.writeSet = append(s.writeSet, b)
	s.tail.beginBatch(s.end, txn)
	return b
}
