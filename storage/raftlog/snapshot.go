package raftlog

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/internal/pebblecheck"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// snapshotsFolder is the subfolder of the data folder for snapshots that are being sent or received. Open removes this subfolder.
const snapshotsFolder = "snapshots"

// Snapshot is a copy of the applied records on this node's disk.
type Snapshot struct {
	At         Position // the last applied entry
	Membership []byte
	Size       int64 // of all files, in bytes

	epoch  int32
	fs     vfs.FS
	dir    string
	source *pebblelog.Backend // nil for a received snapshot
}

func (s *Store) newSnapshot() *Snapshot {
	return &Snapshot{fs: s.fs, dir: s.fs.PathJoin(s.dir, snapshotsFolder, strconv.FormatInt(s.snapshots.Add(1), 10))}
}

// Snapshot takes a snapshot, which the caller must close. Append and Apply are blocked only while the snapshot's files are being
// linked.
func (s *Store) Snapshot() (*Snapshot, error) {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	snap := s.newSnapshot()
	snap.source = s.backend
	var st State
	size, err := s.backend.CheckpointAndView(snap.dir, st.read)
	if errors.Is(err, record.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: the MANIFEST has a bad record: %w", storage.ErrCorrupt, err)
	}
	if err == nil {
		err = snap.check()
	}
	if err != nil {
		return nil, snap.failIfDamaged(errors.Join(err, snap.Close()))
	}
	snap.At, snap.Membership, snap.epoch, snap.Size = st.Applied, st.Membership, st.Epoch, size
	return snap, nil
}

// check looks for damage in the snapshot's files, except for pebble's tables. Checking all tables in advance would stall the
// transfer, so they are checked one by one as they are transferred.
func (s *Snapshot) check() error {
	_, err := pebblecheck.Check(s.fs, s.fs.PathJoin(s.dir, "db"))
	return err
}

// failIfDamaged returns err. If err reports damage, it also stops the backend from which the snapshot was taken. Otherwise a
// leader would try to send the same files forever.
func (s *Snapshot) failIfDamaged(err error) error {
	if s.source != nil && errors.Is(err, storage.ErrCorrupt) {
		_ = s.source.Update(false, func(*pebble.Batch) error { return err })
	}
	return err
}

// Close deletes the snapshot's files.
func (s *Snapshot) Close() error { return s.fs.RemoveAll(s.dir) }

// Install replaces all records and entries with a received snapshot, and stores a vote. A zero Vote keeps the stored
// one. After a crash, the Store has either its old or its new state.
func (s *Store) Install(snap *Snapshot, v Vote) error {
	if err := s.install(snap, v); err != nil {
		return fmt.Errorf("install the snapshot at entry %d: %w", snap.At.Index, err)
	}
	return nil
}

func (s *Store) install(snap *Snapshot, v Vote) error {
	s.replacing.Lock()
	defer s.replacing.Unlock()
	var st State
	if err := s.backend.View(st.read); err != nil {
		return err
	}
	if v != (Vote{}) {
		st.Vote = v
	}
	st.Applied, st.Membership, st.Epoch = snap.At, snap.Membership, snap.epoch
	staged, err := pebblelog.Open(snap.dir, s.index, s.o.Log) // deletes the sender's vote and entries
	if err != nil {
		return err
	}
	if err := errors.Join(startAt(staged, st), staged.Close()); err != nil {
		return err
	}
	next, err := s.backend.Replace(snap.dir)
	if err != nil {
		return err
	}
	s.backend, s.term = next, nil
	return s.load()
}
