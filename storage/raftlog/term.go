package raftlog

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// Term is the storage of a leader. After Depose, its methods and Logs fail with storage.ErrDeposed.
type Term struct {
	*pebblelog.Leader
	storage.Restorer

	number      storage.Term
	backend     *pebblelog.Backend
	checkpoints string
	propose     func(data []byte)

	running chan struct{} // has an element while a command is in flight
	results chan result
}

var (
	_ storage.Backend   = (*Term)(nil)
	_ storage.Compactor = (*Term)(nil)
)

// Lead begins a term in which this node leads.
//
// The Term calls propose from any goroutine. For each such call, the owner of the Store must either append the data exactly once,
// as an entry of this term, or call Depose. After Depose, the owner must ignore proposals. The callback named current reports
// whether this node's lease as the leader is still valid. Neither callback may block.
//
// REQUIRES: this node has applied all entries of earlier terms.
func (s *Store) Lead(t storage.Term, propose func(data []byte), current func() bool) (*Term, error) {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	s.applying.Lock()
	defer s.applying.Unlock()
	leader, err := s.backend.Lead(func(sets []byte) { propose(slices.Concat([]byte{kindRecords}, sets)) }, current)
	if err != nil {
		return nil, err
	}
	s.term = &Term{
		Leader: leader, Restorer: s.backend, number: t, backend: s.backend, checkpoints: s.o.Checkpoints, propose: propose,
		running: make(chan struct{}, 1), results: make(chan result, 1),
	}
	return s.term, nil
}

// run proposes a command and waits until this node has carried it out. Only one command is in flight, so the next result
// belongs to it.
func (t *Term) run(command []byte) (int64, error) {
	t.running <- struct{}{}
	defer func() { <-t.running }()
	if err := t.Err(); err != nil {
		return 0, err
	}
	t.propose(command)
	select {
	case r := <-t.results:
		return r.value, r.err
	case <-t.Done():
		return 0, t.Err()
	}
}

// RaiseEpoch returns a coordinator epoch that is higher than all earlier ones of the quorum, and not below atLeast.
func (t *Term) RaiseEpoch(atLeast int32) (int32, error) {
	epoch, err := t.run(binary.BigEndian.AppendUint32([]byte{kindEpoch}, uint32(atLeast)))
	return int32(epoch), err
}

// Checkpoint makes every node take a checkpoint of the same records. The folder dir must be within Options.Checkpoints. Each
// other node uses the same relative path within its own Options.Checkpoints. The results describe this node's checkpoint.
func (t *Term) Checkpoint(dir string) (bytes int64, err error) {
	name, err := filepath.Rel(t.checkpoints, dir)
	if err != nil {
		return 0, fmt.Errorf("checkpoint: %w", err)
	}
	return t.run(append([]byte{kindCheckpoint}, filepath.ToSlash(name)...))
}

// Latest implements storage.Compactor.
func (t *Term) Latest(shard storage.ShardID, visit func(storage.Offset, storage.Record) error) error {
	if err := t.Err(); err != nil {
		return err
	}
	return t.backend.Latest(shard, visit)
}

// LatestExcept implements storage.SkippingCompactor.
func (t *Term) LatestExcept(shard storage.ShardID, prefix []byte, visit func(storage.Offset, storage.Record) error) error {
	if err := t.Err(); err != nil {
		return err
	}
	return t.backend.LatestExcept(shard, prefix, visit)
}
