package raftlog

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// Options configure a Store.
type Options struct {
	Log pebblelog.Options
	// Checkpoints is this node's folder for the checkpoints of Term.Checkpoint.
	Checkpoints string
	Logger      zerolog.Logger
}

// Store is the disk of one node in a quorum. Its methods are safe for concurrent use.
type Store struct {
	dir   string
	index storage.Index
	o     Options
	fs    vfs.FS

	// replacing is locked by Bootstrap, Install and Close. The other methods lock it for reading, before other locks.
	replacing sync.RWMutex
	backend   *pebblelog.Backend
	snapshots atomic.Int64 // a counter that gives each snapshot's folder a unique name

	appending sync.Mutex
	last      uint64 // the index of the last entry

	applying           sync.Mutex
	applied, truncated uint64
	epoch              int32
	term               *Term // the latest term that this node has led
}

// Open opens or creates a data folder, like pebblelog.Open. A folder that was used outside a quorum keeps its records, but can no
// longer be opened outside a quorum.
func Open(dir string, index storage.Index, o Options) (*Store, error) {
	o.Log.Replicated = true
	backend, err := pebblelog.Open(dir, index, o.Log)
	if err != nil {
		return nil, err
	}
	s := &Store{dir: dir, index: index, o: o, fs: o.Log.FS, backend: backend}
	if s.fs == nil {
		s.fs = vfs.Default
	}
	if err := errors.Join(s.fs.RemoveAll(s.fs.PathJoin(dir, snapshotsFolder)), s.load()); err != nil {
		return nil, fmt.Errorf("open %s: %w", dir, errors.Join(err, backend.Close()))
	}
	return s, nil
}

// load reads the parts of the state that the Store keeps in memory.
//
// REQUIRES: no other use of the Store.
func (s *Store) load() error {
	var st State
	err := s.backend.View(st.read)
	s.last, s.applied, s.truncated, s.epoch = st.Last.Index, st.Applied.Index, st.Truncated.Index, st.Epoch
	return err
}

// Close closes the data folder. If this node is the leader, Close first ends its Term, whose methods then fail.
func (s *Store) Close() error {
	s.replacing.Lock()
	defer s.replacing.Unlock()
	return s.backend.Close()
}

// State reads the state from the database.
func (s *Store) State() (st State, err error) {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	err = s.backend.View(st.read)
	return st, err
}

// ReadState reads the state of a closed data folder without changing it.
func ReadState(fs vfs.FS, dir string) (st State, err error) {
	err = pebblelog.ViewFolder(fs, dir, st.read)
	return st, err
}

// Bootstrap makes the Store the start of a new quorum's log, as if the entries up to a position had been applied and truncated.
// Nodes that join later cannot get those entries, so they get a snapshot. That snapshot includes the records that the folder had
// before Bootstrap.
func (s *Store) Bootstrap(at Position, membership []byte) error {
	s.replacing.Lock()
	defer s.replacing.Unlock()
	var st State
	if err := s.backend.View(st.read); err != nil {
		return err
	}
	if st.Last.Index != 0 {
		return fmt.Errorf("bootstrap: %s already belongs to a quorum", s.dir)
	}
	st.Applied, st.Membership = at, membership
	if err := startAt(s.backend, st); err != nil {
		return err
	}
	return s.load()
}

// HasRecords reports whether a record was ever written to the folder.
func (s *Store) HasRecords() (bool, error) {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	return s.backend.HasRecords()
}

// Latest is like storage.Compactor.Latest, but visits only the records that this node has applied, which may be stale. The
// function visit must not use the Store.
func (s *Store) Latest(shard storage.ShardID, visit func(storage.Offset, storage.Record) error) error {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	return s.backend.Latest(shard, visit)
}

// Stats returns the statistics since Open or the latest Install. They measure the duration of a commit from its proposal until it
// is applied.
func (s *Store) Stats() pebblelog.Stats {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	return s.backend.Stats()
}

// Export is like pebblelog.Backend.Export, but exports only the records that this node has applied. Install and Close wait until
// Export returns. The functions visit and progress must not use the Store.
func (s *Store) Export(visit func(key, value []byte) error, progress func(percent int)) error {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	return s.backend.Export(visit, progress)
}
