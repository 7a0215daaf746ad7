package pebblelog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/internal/compactions"
	"github.com/kcoord/kcoord/storage/internal/spacefs"
)

// maxCompactionDelay is how long compactions wait after the database is opened. Otherwise they would take half of a
// small machine's CPU while clients wait for their first responses. Pebble's Open would also take hundreds of
// milliseconds longer, because it would wait for the compaction after its first flush. The delay is so short that L0
// does not reach stopWrites sublevels in this time.
const maxCompactionDelay = time.Second

// stopWrites is the number of sublevels in L0 at which pebble stops writes.
const stopWrites = 24

// compactionDelay returns how long compactions wait after a start. There is no delay once L0 has stopWrites/2 sublevels. Every
// start adds a sublevel, so a process that keeps restarting during the delay would otherwise fill L0 until pebble stops writes.
func (b *Backend) compactionDelay() time.Duration {
	if b.db.Metrics().Levels[0].Sublevels >= stopWrites/2 {
		return 0
	}
	return maxCompactionDelay
}

// compact frees the disk space of a shard's deleted orphans (records that belong to no entity). Pebble itself compacts only after
// many writes.
func (s *shard) compact() error {
	b := s.b
	for _, prefix := range [][]byte{regionKey(nil, s.id, regionOrphans), shardKey(nil, spaceLog, s.id)} {
		if err := b.compactRange(prefix, prefixEnd(bytes.Clone(prefix))); err != nil && !b.stopping.Load() {
			return fmt.Errorf("compact shard %d: %w", s.id, err)
		}
	}
	return nil
}

// compactRange compacts a range of keys. It returns spacefs.ErrPostponed if this compaction or another one lacks disk space.
func (b *Backend) compactRange(from, to []byte) error {
	b.flushing.Lock()
	defer b.flushing.Unlock()
	ctx, cancel := b.compactions.UntilPostponed(b.untilClose, spacefs.ErrPostponed)
	defer cancel()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	err := b.db.Compact(ctx, from, to, false)
	if errors.Is(err, context.Canceled) {
		return context.Cause(ctx)
	}
	return err
}

// flushMemTable writes the latest changes to a table, where compactions see them.
func (b *Backend) flushMemTable() error {
	b.flushing.Lock()
	defer b.flushing.Unlock()
	flushed, err := b.db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-b.untilClose.Done():
		return b.untilClose.Err()
	}
}

const (
	reclaimPoll = 100 * time.Millisecond
	maxFutile   = 3
)

// reclaimer frees the space of deleted and superseded records while the disk is short of space. Without the reclaimer, cleaning
// and compaction would run only after further writes, and tombstones would stay for a day.
type reclaimer struct {
	*Backend
	disk         *diskspace.Disk
	cleaned      map[storage.ShardID]int64 // the end of each log at its latest cleaning
	written      int64                     // Disk.Written after the latest compaction
	isDue        bool                      // a shard was cleaned, so a compaction must follow
	hasDeletions bool                      // a cleaning has found tombstones since the latest flush

	ended  time.Time // when the latest pass ended
	rest   time.Duration
	futile int // passes in a row that have freed little
}

func (b *Backend) reclaimLoop() {
	r := reclaimer{Backend: b, disk: b.opts.Space, cleaned: map[storage.ShardID]int64{}}
	for pause := reclaimPoll; b.err() == nil; {
		select {
		case <-time.After(pause):
		case <-b.untilClose.Done():
			return
		}
		level := r.disk.Usage().Level
		pause = reclaimPoll
		if level < diskspace.Short {
			r.disk.SetBacklog(0)
			r.lacksRoom.Store(false)
			continue
		}
		r.measureBacklog()
		if level >= diskspace.Blocked || !r.hasRested(level) {
			continue
		}
		began, before := time.Now(), r.db.Metrics().Total().TablesSize
		switch err := r.disk.Reclaim(r.reclaim); {
		case errors.Is(err, spacefs.ErrPostponed):
			pause = compactions.Pause
		case err != nil && !b.stopping.Load():
			b.fail(fmt.Errorf("return the space of deleted records: %w", err))
		}
		r.ended, r.rest, r.futile = time.Now(), max(time.Since(began), time.Second), min(r.futile+1, maxFutile)
		if before-r.db.Metrics().Total().TablesSize >= r.disk.Unit() {
			r.futile = 0
		}
	}
}

// hasRested reports whether the reclaimer has paused long enough to begin its next pass. A pass can rewrite all data, and a
// shared disk may stay short of space for weeks. So each pass that frees little space makes the next pause four times as long,
// unless the disk is full.
func (r *reclaimer) hasRested(level diskspace.Level) bool {
	if level >= diskspace.Full {
		r.futile = 0
		return r.hasWrittenMuch() || time.Since(r.ended) >= r.rest
	}
	return time.Since(r.ended) >= r.rest<<(2*r.futile)
}

func (r *reclaimer) hasWrittenMuch() bool { return r.disk.Written()-r.written > 2*r.disk.Unit() }

// measureBacklog tells the Disk how many bytes wait for a compaction: the size of L0, and of the level into which L0 is
// compacted.
func (r *reclaimer) measureBacklog() {
	levels := r.db.Metrics().Levels
	var base int64
	for i := 1; i < len(levels)-1 && base == 0; i++ {
		base = levels[i].TablesSize
	}
	r.disk.SetBacklog(levels[0].TablesSize + base)
}

// reclaim cleans the shards that have changed, and then compacts the database. On a full disk it may also compact between two
// shards, because a cleaning uses extra space until a compaction follows.
func (r *reclaimer) reclaim() error {
	r.compactions.Start()
	r.written = r.disk.Written()
	for _, s := range r.allShards() {
		end := s.durable.Load()
		if r.stopping.Load() || !s.loaded.Load() || r.cleaned[s.id] == end {
			continue
		}
		if err := s.fold(); err != nil {
			return err
		}
		switch err := s.cleanIfRoom(r.forgetTombstone); {
		case err == nil:
			r.cleaned[s.id] = end
		case !errors.Is(err, spacefs.ErrPostponed):
			return err
		}
		r.isDue = true
		if r.hasWrittenMuch() && r.disk.Usage().Level >= diskspace.Full {
			if err := r.compactAll(); err != nil {
				return err
			}
		}
	}
	if r.isDue {
		return r.compactAll()
	}
	return nil
}

func (r *reclaimer) forgetTombstone(storage.Offset, []byte) bool {
	r.hasDeletions = true
	return true
}

// mayFlush reports whether L0 has room for the sublevel that a flush adds. Pebble stops all writes at stopWrites sublevels, so
// ordinary flushes may use only half of that limit. After groups were deleted, a flush may use three quarters. Such a flush
// writes tombstones, which can make a compaction's output small enough to fit on the disk.
func (r *reclaimer) mayFlush() bool {
	sublevels := r.db.Metrics().Levels[0].Sublevels
	if r.hasDeletions {
		return sublevels < stopWrites*3/4
	}
	return sublevels < stopWrites/2
}

// compactAll compacts all levels into the last one. It compacts one key range at a time, so that each compaction fits into the
// reserved disk space.
func (r *reclaimer) compactAll() error {
	if !r.mayFlush() {
		return nil
	}
	if err := r.flushMemTable(); err != nil {
		return err
	}
	r.hasDeletions = false
	levels, err := r.db.SSTables()
	if err != nil {
		return err
	}
	bounds, size := [][]byte{{0}}, int64(0)
	for _, table := range levels[len(levels)-1] {
		if size >= 2*r.disk.Unit() {
			bounds, size = append(bounds, table.Smallest.UserKey), 0
		}
		size += int64(table.Size)
	}
	for i, end := range append(bounds[1:], []byte{0xff}) {
		if err := r.compactRange(bounds[i], end); err != nil {
			return err
		}
		r.measureBacklog()
	}
	r.written, r.isDue = r.disk.Written(), false
	r.lacksRoom.Store(false)
	return nil
}
