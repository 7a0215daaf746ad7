package pebblelog

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/internal/pebblecheck"
)

// ReplicaSpace is the first byte of the keys that belong to package raftlog. They share pebble's WAL with the records.
const ReplicaSpace = 'r'

// becomeReplica marks the folder as a replica. If the folder is a checkpoint, it still has the raft votes and entries of the node
// that took the checkpoint. becomeReplica deletes those first.
func (b *Backend) becomeReplica() error {
	if err := b.db.DeleteRange([]byte{ReplicaSpace}, []byte{ReplicaSpace + 1}, pebble.Sync); err != nil {
		return fmt.Errorf("storage: prepare %s for a quorum: %w", b.dir, err)
	}
	if err := writeFormat(b.opts.FS, b.dir, formatReplica); err != nil {
		return err
	}
	return finishFormat(b.opts.FS, b.dir)
}

// View calls a function that reads keys of ReplicaSpace.
func (b *Backend) View(view func(pebble.Reader) error) error {
	if err := b.err(); err != nil {
		return err
	}
	if !b.beginUse() {
		return storage.ErrClosed
	}
	defer b.uses.Done()
	return view(b.db)
}

// ViewFolder is like View for a closed data folder. It does not change the folder, and damaged data is not fatal.
func ViewFolder(fs vfs.FS, dir string, view func(pebble.Reader) error) error {
	if _, err := pebblecheck.Check(fs, fs.PathJoin(dir, dbFolder)); err != nil {
		return err
	}
	b := &Backend{dir: dir, opts: Options{FS: fs, Fatal: func(error) {}}}
	b.opts.setDefaults()
	o := b.pebbleOptions()
	o.ReadOnly = true
	db, err := pebble.Open(fs.PathJoin(dir, dbFolder), o)
	if err != nil {
		return err
	}
	return errors.Join(view(db), db.Close(), b.err())
}

// Update changes keys of ReplicaSpace atomically. After any error, the backend has failed for good.
func (b *Backend) Update(sync bool, fill func(*pebble.Batch) error) error {
	if !b.beginUse() {
		return storage.ErrClosed
	}
	defer b.uses.Done()
	batch := b.db.NewBatch()
	err := fill(batch)
	if err == nil {
		err = b.write(batch, sync)
	}
	if err != nil {
		b.fail(err)
		return b.err()
	}
	return batch.Close()
}

// HasRecords reports whether a record was ever written to the folder.
func (b *Backend) HasRecords() (found bool, err error) {
	err = b.View(func(db pebble.Reader) error {
		iter, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{spaceLog}, UpperBound: []byte{spaceMeta + 1}})
		if err != nil {
			return err
		}
		found = iter.First()
		return iter.Close()
	})
	return found, err
}

// Apply writes the write sets of a committed raft entry, without a sync. The function fill adds keys of ReplicaSpace to the same
// pebble batch. After any error, the backend has failed for good.
//
// REQUIRES: no other Apply, Lead or Close is running. If there is a Leader, it has either proposed these sets or been deposed.
func (b *Backend) Apply(sets []byte, fill func(*pebble.Batch) error) error {
	var p *proposal
	l := b.leader.Load()
	if l != nil && l.Err() == nil {
		p = l.inFlight.Swap(nil)
	}
	if p == nil {
		b.dropUncommitted()
	}
	err := b.Update(false, func(batch *pebble.Batch) error { return errors.Join(b.putSets(batch, sets), fill(batch)) })
	if err != nil {
		return err
	}
	for i := range b.decoded.sets {
		w := &b.decoded.sets[i]
		w.shard.applied(w)
		b.queueFold(w.shard)
	}
	if p != nil {
		l.committed(p, len(sets))
	}
	b.limitTails()
	return nil
}

// putSets decodes write sets into Backend.decoded, and adds them to a pebble batch.
func (b *Backend) putSets(batch *pebble.Batch, sets []byte) error {
	if err := b.decoded.decode(sets); err != nil {
		return err
	}
	var key [logKeySize]byte
	for i := range b.decoded.sets {
		w := &b.decoded.sets[i]
		w.shard = b.shard(w.id)
		if err := w.shard.ensureLoaded(); err != nil {
			return err
		}
		if end := w.shard.durable.Load(); int64(w.base) != end {
			return fmt.Errorf("%w: shard %d ends at offset %d, but the quorum continues it at %d", storage.ErrCorrupt, w.id, end, w.base)
		}
		for _, r := range w.batches {
			if err := batch.Set(logKey(key[:0], w.id, r.base), r.data, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// applied adds a write set to the shard's tailIndex, and makes its records visible to readers. On the leader, the index already
// lists the batches of the write set, and only their sizes are added.
func (s *shard) applied(w *decodedSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x, mostDeferred := &s.tail, s.b.opts.DeferredBytes
	if isFollower := s.end < w.end; isFollower {
		s.end, s.reportedEnd = w.end, w.end
		mostDeferred = min(mostDeferred, maxFollowerDeferred)
		for _, r := range w.batches {
			x.batches = append(x.batches, tailBatch{base: r.base, names: 1, isDeferrable: r.isPlain})
		}
	}
	for _, r := range w.batches {
		x.committed(r.base, r.records, r.size, int32(len(r.data)), mostDeferred)
	}
	for _, base := range w.superseded {
		if i, found := x.search(base); found && !x.batches[i].isSuperseded {
			x.batches[i].replacedAt = w.end
			x.setSuperseded(&x.batches[i], true)
		}
	}
	s.durable.Store(int64(w.end))
}

// Replace closes b, moves the database of another data folder (from) into b's folder, and returns a new backend for it. The
// source folder must be closed and on the same file system. After a crash, b's folder has either the old or the new database. Any
// error is fatal for b.
func (b *Backend) Replace(from string) (*Backend, error) {
	fs := b.opts.FS
	if !b.beginUse() {
		return nil, storage.ErrClosed
	}
	b.uses.Done()
	err := b.close(func() error { return nil })
	if err == nil {
		err = fs.Rename(fs.PathJoin(from, dbFolder), fs.PathJoin(b.dir, nextDBFolder))
	}
	var next *Backend
	if err == nil {
		next, err = openLocked(b.dir, b.index, b.opts, b.lock, false)
	} else {
		err = errors.Join(err, b.lock.Close())
	}
	if err != nil {
		b.fail(fmt.Errorf("install a snapshot: %w", err))
	}
	return next, err
}

// finishReplace replaces the database with the next one, if there is one.
func finishReplace(fs vfs.FS, dir string) error {
	db, next := fs.PathJoin(dir, dbFolder), fs.PathJoin(dir, nextDBFolder)
	_, err := fs.Stat(next)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = syncFolder(fs, dir)
	}
	if err == nil {
		err = fs.RemoveAll(db)
	}
	if err == nil {
		err = fs.Rename(next, db)
	}
	return errors.Join(err, syncFolder(fs, dir))
}
