package memlog

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/storage"
)

// Backend keeps the logs of all shards in memory.
type Backend struct {
	index  storage.Index
	manual bool
	pump   sync.WaitGroup // the goroutine that New starts

	leaseExpired atomic.Bool

	// delivering is held while callbacks run, so that they are called one at a time and in order.
	delivering sync.Mutex

	mu     sync.Mutex
	work   sync.Cond // wakes the goroutine that New starts
	shards map[storage.ShardID]*shard
	queue  []step // appended steps that are not durable, in order
	faults faults
	closed bool
}

// step describes the records of one Append.
type step struct {
	log     *Log
	end     storage.Offset
	err     error // nil unless the append fails
	written bool  // the records are in the log although the append fails
	isLazy  bool  // AppendLazily has added the step
	waits   bool  // the step is lazy, and waits for another step or for Hurry: see DelayLazy
	// confirmed is the callback that was passed to Confirm. It is set only in a step that Confirm has added, which has no
	// records.
	confirmed func()
}

type shard struct {
	id      storage.ShardID
	log     *Log // the open Log; earlier ones are fenced
	recs    []storage.Located
	durable storage.Offset
	end     storage.Offset
	cached  *shown // nil until first use, and after durable records were deleted
}

var _ storage.Backend = (*Backend)(nil)

// New returns an empty backend whose durable callbacks come from its own goroutine.
func New(index storage.Index) *Backend {
	b := newBackend(index, false)
	b.start()
	return b
}

// NewManual returns an empty backend whose durable callbacks are called by Sync.
func NewManual(index storage.Index) *Backend { return newBackend(index, true) }

func newBackend(index storage.Index, manual bool) *Backend {
	b := &Backend{index: index, manual: manual, shards: map[storage.ShardID]*shard{}}
	b.work.L = &b.mu
	return b
}

func (b *Backend) start() {
	if !b.manual {
		b.pump.Go(b.run)
	}
}

// Open implements storage.Backend. It first completes all pending appends of the shard's earlier Log, even if Hold was called.
func (b *Backend) Open(id storage.ShardID, durable func(storage.Offset, error)) (storage.Log, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil, fmt.Errorf("open shard %d: %w", id, storage.ErrClosed)
	}
	s := b.shards[id]
	if s == nil {
		s = &shard{id: id}
		b.shards[id] = s
	}
	hasSteps := slices.ContainsFunc(b.queue, func(st step) bool { return st.log.shard == s })
	b.queue = slices.DeleteFunc(b.queue, func(st step) bool {
		if st.log.shard != s {
			if hasSteps && st.isLazy {
				b.settle(st) // this shard's steps must not overtake it; it stays in the queue for its callback
			}
			return false
		}
		b.settle(st)
		return true
	})
	if s.durable != s.end {
		panic(fmt.Sprintf("memlog: shard %d: durable up to %d of %d with nothing pending", id, s.durable, s.end))
	}
	s.log = &Log{b: b, shard: s, durable: durable}
	return s.log, nil
}

// Close implements storage.Backend.
func (b *Backend) Close() error {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return nil
	}
	b.faults.held, b.faults.delaysLazy = false, false
	b.mu.Unlock()
	b.deliver()
	b.stop()
	return nil
}

func (b *Backend) stop() {
	b.mu.Lock()
	b.closed = true
	b.work.Broadcast()
	b.mu.Unlock()
	b.pump.Wait()
}

// Log is the log of one shard. It stops working when the shard is opened again.
type Log struct {
	b       *Backend
	shard   *shard
	durable func(storage.Offset, error)
	failed  error // guarded by Backend.mu
}

// usable returns an error if the log cannot be used. REQUIRES: Backend.mu held.
func (l *Log) usable(what string) error {
	if l.b.closed || l.shard.log != l {
		return fmt.Errorf("%s shard %d: %w", what, l.shard.id, storage.ErrClosed)
	}
	return nil
}

// End implements storage.Log.
func (l *Log) End() storage.Offset {
	l.b.mu.Lock()
	defer l.b.mu.Unlock()
	return l.shard.end
}

// Append implements storage.Log.
func (l *Log) Append(recs []storage.Record) error { return l.append(recs, false) }

// AppendLazily implements storage.Log. If the step will fail, it returns the error at once, because later steps of other shards
// would still become durable.
func (l *Log) AppendLazily(recs []storage.Record) error { return l.append(recs, true) }

// Hurry implements storage.Log.
func (l *Log) Hurry() {
	b := l.b
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.queue {
		if b.queue[i].log == l {
			b.queue[i].waits = false
		}
	}
	b.work.Signal()
}

func (l *Log) append(recs []storage.Record, isLazy bool) error {
	b, s := l.b, l.shard
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := l.usable("append to"); err != nil {
		return err
	}
	if l.failed != nil {
		return fmt.Errorf("append to shard %d: an earlier append failed: %w", s.id, l.failed)
	}
	if len(recs) == 0 {
		return nil
	}
	for _, r := range recs {
		s.checkReplaces(r)
		s.recs = append(s.recs, storage.Located{Offset: s.end, Record: clone(r)})
		s.end++
	}
	st := step{log: l, end: s.end, isLazy: isLazy, waits: isLazy && b.faults.delaysLazy}
	b.faults.strike(&st)
	b.queue = append(b.queue, st)
	b.work.Signal()
	if !isLazy {
		return nil
	}
	if i := slices.IndexFunc(b.queue, func(st step) bool { return st.log == l && st.err != nil }); i >= 0 {
		b.queue[len(b.queue)-1].isLazy = false
		return b.queue[i].err
	}
	return nil
}

// checkReplaces panics if r.Replaces points to a record that r does not replace. The record r is about to be appended.
func (s *shard) checkReplaces(r storage.Record) {
	if r.Replaces == 0 {
		return
	}
	at := s.end - storage.Offset(r.Replaces)
	if at < 0 || at >= s.end {
		panic(fmt.Sprintf("memlog: shard %d: the record at offset %d cannot replace one at %d", s.id, s.end, at))
	}
	// The replaced record may be missing, because Clean removes superseded records.
	if i, found := s.search(at); found && (s.recs[i].Value == nil || !bytes.Equal(s.recs[i].Key, r.Key)) {
		panic(fmt.Sprintf("memlog: shard %d: key %q at offset %d does not replace %q = %q at %d", s.id, r.Key, s.end, s.recs[i].Key, s.recs[i].Value, at))
	}
}

// Current implements storage.Log. It is true unless a test has called SetCurrent.
func (l *Log) Current() bool { return !l.b.leaseExpired.Load() }

// Confirm implements storage.Log. A confirmation waits and fails like an Append.
func (l *Log) Confirm(confirmed func()) {
	b := l.b
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.usable("confirm") != nil || l.failed != nil {
		return
	}
	st := step{log: l, end: l.shard.end, confirmed: confirmed}
	b.faults.strike(&st)
	b.queue = append(b.queue, st)
	b.work.Signal()
}

// clone copies a record. It cuts the time to milliseconds, as every log does.
func clone(r storage.Record) storage.Record {
	return storage.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Time: time.UnixMilli(r.Time.UnixMilli()).UTC(), Txn: r.Txn}
}

// Clean compacts a shard like Kafka: it removes superseded durable records, and tombstones older than the given time.
func (b *Backend) Clean(id storage.ShardID, tombstonesBefore time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.shards[id]
	if s == nil {
		return
	}
	shown := s.shown()
	live := shown.live()
	s.cached = nil
	s.recs = slices.DeleteFunc(s.recs, func(r storage.Located) bool {
		if r.Offset >= s.durable {
			return false
		}
		return !live[r.Offset] || r.Value == nil && r.Time.Before(tombstonesBefore)
	})
}

// durableRecs returns the durable records, in order.
func (s *shard) durableRecs() []storage.Located {
	n, _ := s.search(s.durable)
	return s.recs[:n]
}

// search returns the index of the first record at or after an offset, and whether that record has exactly this offset.
func (s *shard) search(at storage.Offset) (int, bool) {
	return slices.BinarySearchFunc(s.recs, at, func(r storage.Located, o storage.Offset) int { return cmp.Compare(r.Offset, o) })
}
