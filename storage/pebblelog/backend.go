package pebblelog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/internal/compactions"
	"github.com/kcoord/kcoord/storage/internal/writebehind"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// maxShard is the highest shard id. Keys store the id in two bytes.
const maxShard = 1<<16 - 1

// Backend holds the logs of all shards in one pebble database.
type Backend struct {
	dir   string
	index storage.Index
	opts  Options
	db    *pebble.DB
	lock  io.Closer
	// behind is a file system that queues pebble's writes. It is nil unless the disk was full at the start. If it is set, a write
	// is durable only after behind.Wait has returned.
	behind *writebehind.FS

	// cutting keeps lazy appends out while a commit takes the write sets of the shards, one after the other. Otherwise the commit
	// could miss a lazy record, and still take a later record of another shard. It is locked before shard.mu.
	cutting sync.Mutex

	commitQueue   queue[*shard]        // shards with new records to write
	reportQueue   queue[durableReport] // calls of the durable callbacks that are due
	foldQueue     queue[*shard]        // shards with many records to copy to the key table
	cleanQueue    queue[*shard]        // shards with many superseded records
	tails         totalWeight
	deferralTimer *time.Timer   // calls foldOld
	foldSlots     chan struct{} // has an element for each shard that is copying records to the key table

	leader  atomic.Pointer[Leader] // the latest leader, until its uncommitted records are dropped
	decoded decodedEntry           // memory that Apply reuses

	compactions     compactions.Scheduler
	compactionTimer *time.Timer     // starts the compactions
	untilClose      context.Context // ends when Close begins, which cancels waits for compactions
	endWaiting      context.CancelFunc

	// builders contains the batch builders that no write set uses. The shards share them, so that memory depends on the
	// current load and not on the largest write set that each shard ever had.
	builders sync.Pool // *recordbatch.Builder

	commitCount atomic.Int64 // synced commits, for tests and benchmarks
	counts      counters

	// These wait for the goroutines that process the four queues.
	commits, reports, folds, cleanings sync.WaitGroup

	failOnce       sync.Once
	failure        atomic.Pointer[error]
	pebblePanicked atomic.Bool // pebble panicked while it held a lock, so it cannot be closed
	opening        atomic.Bool // set while pebble is being opened; errors from watchFS are not fatal then
	stopping       atomic.Bool // Close has begun, so cleanings stop early
	closing        atomic.Bool // Close is closing pebble; errors are then returned instead of being fatal

	// A checkpoint locks walCopy while it copies pebble's WAL. Writes lock it for reading.
	walCopy sync.RWMutex
	// flushing keeps a manual flush from ending the WAL while a checkpoint copies it. It is locked before walCopy.
	flushing sync.Mutex
	// lacksRoom is set when a compaction is postponed. It is cleared when the reclaimer has compacted everything, or the disk has
	// space.
	lacksRoom atomic.Bool

	mu     sync.Mutex
	shards map[storage.ShardID]*shard
	closed bool
	uses   sync.WaitGroup // calls that use db
}

var _ storage.Backend = (*Backend)(nil)

// Open opens a data folder, or creates it if it does not exist. It fails with ErrLocked if another process uses the
// folder, and with ErrFormat if the folder contains something else.
func Open(dir string, index storage.Index, opts Options) (*Backend, error) {
	if opts.FS == nil {
		var err error // pebble compares the names of locks within a process, so the name must be absolute
		if dir, err = filepath.Abs(dir); err != nil {
			return nil, fmt.Errorf("storage: %w", err)
		}
	}
	opts.setDefaults()
	lock, isNew, err := claimFolder(opts.FS, dir)
	if err != nil {
		return nil, err
	}
	return openLocked(dir, index, opts, lock, isNew)
}

// openLocked opens a folder whose lock the caller holds. It releases the lock if it fails.
func openLocked(dir string, index storage.Index, opts Options, lock io.Closer, isNew bool) (*Backend, error) {
	b := &Backend{dir: dir, index: index, opts: opts, lock: lock, shards: map[storage.ShardID]*shard{}}
	b.builders.New = func() any { return new(recordbatch.Builder) }
	b.foldSlots = make(chan struct{}, maxFolds)
	b.opening.Store(true)
	if err := b.openDB(isNew); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	b.opening.Store(false)
	b.compactionTimer = time.AfterFunc(b.compactionDelay(), b.compactions.Start)
	b.untilClose, b.endWaiting = context.WithCancel(context.Background())
	b.counts.init()
	b.commitQueue.init(b.err)
	b.reportQueue.init(b.err)
	b.foldQueue.init(b.err)
	b.cleanQueue.init(b.err)
	b.deferralTimer = time.AfterFunc(deferralTime, b.foldOld)
	b.commits.Go(b.commitLoop)
	b.reports.Go(b.reportLoop)
	b.folds.Go(b.foldLoop)
	b.cleanings.Go(b.cleanLoop)
	if opts.Space != nil {
		b.cleanings.Go(b.reclaimLoop)
	}
	return b, nil
}

// beginUse registers a use of the database, so that Close waits for it. The caller ends the use with b.uses.Done. beginUse
// returns false if the backend is closed.
func (b *Backend) beginUse() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	b.uses.Add(1)
	return true
}

func (b *Backend) allShards() []*shard {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := make([]*shard, 0, len(b.shards))
	for _, s := range b.shards {
		all = append(all, s)
	}
	slices.SortFunc(all, func(x, y *shard) int { return int(x.id) - int(y.id) })
	return all
}

// shard returns the state of a shard. The first call for an id creates it.
func (b *Backend) shard(id storage.ShardID) *shard {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.shards[id]
	if s == nil {
		s = newShard(b, id)
		b.shards[id] = s
	}
	return s
}

// Open implements storage.Backend. It waits until the records of the shard's earlier Log are durable and reported. After a crash,
// it also copies the newest records of the log to the key table.
func (b *Backend) Open(id storage.ShardID, durable func(storage.Offset, error)) (storage.Log, error) {
	if b.opts.Replicated {
		return nil, fmt.Errorf("open shard %d: in a quorum, only a Leader opens shards", id)
	}
	return b.open(id, durable, nil)
}

// open opens a shard. Outside a quorum, leader is nil.
func (b *Backend) open(id storage.ShardID, durable func(storage.Offset, error), leader *Leader) (storage.Log, error) {
	if id < 0 || id > maxShard {
		return nil, fmt.Errorf("open shard %d: ids are 0 to %d", id, maxShard)
	}
	if !b.beginUse() {
		return nil, fmt.Errorf("open shard %d: %w", id, storage.ErrClosed)
	}
	defer b.uses.Done()
	s := b.shard(id)
	s.opening.Lock()
	defer s.opening.Unlock()
	if err := s.fence(leader); err != nil {
		return nil, fmt.Errorf("open shard %d: %w", id, err)
	}
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("open shard %d: %w", id, err)
	}
	log := &Log{shard: s, durable: durable, leader: leader}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := leader.Err(); err != nil { // Depose may already have notified the Logs
		return nil, fmt.Errorf("open shard %d: %w", id, err)
	}
	if b.stopping.Load() { // Close may already have closed the Logs
		return nil, fmt.Errorf("open shard %d: %w", id, storage.ErrClosed)
	}
	s.log = log
	return log, nil
}

// Close implements storage.Backend. It also brings the key tables of all shards up to date, so that the next Open has less to do.
func (b *Backend) Close() error { return b.close(b.lock.Close) }

// close closes the database and then calls unlock.
func (b *Backend) close(unlock func() error) error {
	if l := b.leader.Load(); l != nil {
		l.Depose()
		l.proposing.Wait()
	}
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return nil
	}
	b.closed = true
	b.mu.Unlock()
	b.stopping.Store(true)
	b.endWaiting()
	b.compactionTimer.Stop()
	b.deferralTimer.Stop()
	shards := b.allShards()
	for _, s := range shards {
		s.mu.Lock()
		s.log = nil // from here on, Append returns ErrClosed
		s.mu.Unlock()
	}
	b.commitQueue.close()
	b.commits.Wait()
	b.reportQueue.close()
	b.reports.Wait()
	b.foldQueue.close()
	b.folds.Wait()
	b.cleanQueue.close()
	b.cleanings.Wait()
	b.uses.Wait()
	err := b.foldAll(shards)
	b.closing.Store(true)
	if !b.pebblePanicked.Load() {
		err = errors.Join(err, b.db.Close())
	}
	if err = errors.Join(err, b.behind.End(), unlock()); err != nil {
		return fmt.Errorf("close %s: %w", b.dir, err)
	}
	return nil
}

// foldAll brings the key tables of the shards up to date with their logs, and empties pebble's WAL.
func (b *Backend) foldAll(shards []*shard) error {
	for _, s := range shards {
		if err := b.err(); err != nil {
			return err
		}
		if err := s.fold(); err != nil {
			return err
		}
	}
	if err := b.err(); err != nil {
		return err
	}
	return b.db.Flush()
}
