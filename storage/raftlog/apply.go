package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
)

// The first byte of an entry's data is its kind. A node stops at a kind that it does not know. So a leader may propose a
// new kind only when all nodes know it. Package quorum owns the values from 128 on.
const (
	kindRecords    = 1 // pebblelog's write sets
	kindEpoch      = 2 // the lowest acceptable coordinator epoch, in 4 bytes
	kindCheckpoint = 3 // a path within Options.Checkpoints
	kindPurge      = 4 // see purge
)

// result is the outcome of a command (a purge, a checkpoint or a new epoch) on this node. An error in it does not stop the node.
type result struct {
	value int64
	err   error
}

// Apply applies the next committed raft entry, without a sync. The argument data is the payload that a leader has proposed
// through its Term, or nil for an entry without one. If membership is nil, the stored membership stays as it is. After an error,
// the node must stop.
func (s *Store) Apply(at Position, data, membership []byte) error {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	s.applying.Lock()
	defer s.applying.Unlock()
	if at.Index != s.applied+1 {
		return fmt.Errorf("apply entry %d: the last applied entry is %d", at.Index, s.applied)
	}
	if s.term != nil && s.term.number != at.Term {
		s.term.Depose()
		s.term = nil
	}
	advance := func(batch *pebble.Batch) (err error) {
		if membership != nil {
			err = batch.Set(membershipKey, membership, nil)
		}
		return errors.Join(err, at.put(batch, appliedKey))
	}
	var err error
	switch {
	case len(data) == 0:
		err = s.backend.Update(false, advance)
	case data[0] == kindRecords:
		err = s.backend.Apply(data[1:], advance)
	default:
		err = s.applyCommand(data[0], data[1:], advance)
	}
	if err != nil {
		return fmt.Errorf("apply entry %d: %w", at.Index, err)
	}
	s.applied = at.Index
	return nil
}

func (s *Store) applyCommand(kind byte, body []byte, advance func(*pebble.Batch) error) error {
	var r result
	switch {
	case kind == kindEpoch && len(body) == 4:
		r = s.raiseEpoch(int32(binary.BigEndian.Uint32(body)))
	case kind == kindCheckpoint:
		r = s.checkpoint(string(body))
	case kind == kindPurge:
		if err := s.purge(body); err != nil {
			return err
		}
	default:
		return fmt.Errorf("%w: this build does not know entries of kind %d: start the leader's release of kcoord, or a newer one", storage.ErrFormat, kind)
	}
	err := s.backend.Update(false, func(batch *pebble.Batch) error {
		return errors.Join(setNumbers(batch, epochKey, uint64(s.epoch)), advance(batch))
	})
	if err == nil && s.term != nil {
		select {
		case s.term.results <- r:
		default: // the Term has ended
		}
	}
	return err
}

func (s *Store) raiseEpoch(atLeast int32) result {
	if s.epoch == math.MaxInt32 {
		return result{err: errors.New("the quorum has reached the highest possible coordinator epoch")}
	}
	s.epoch = max(s.epoch+1, atLeast)
	return result{value: int64(s.epoch)}
}

// checkpoint takes this node's checkpoint for a downgrade, and logs the outcome.
func (s *Store) checkpoint(name string) (r result) {
	dir := filepath.Join(s.o.Checkpoints, name)
	if s.o.Checkpoints == "" || !filepath.IsLocal(name) {
		r.err = fmt.Errorf("checkpoint: %s is not in this node's folder for checkpoints", dir)
	} else {
		r.value, r.err = s.backend.Checkpoint(dir)
	}
	log := s.o.Logger.With().Str("audit", "downgrade").Str("checkpoint", dir).Logger()
	switch {
	case r.err == nil:
		log.Info().Int64("bytes", r.value).Msg("this node has taken its checkpoint for a downgrade")
	case !errors.Is(r.err, os.ErrExist): // ErrExist is normal if the entry is applied again after a crash
		log.Error().Err(r.err).Msg("this node has no checkpoint for the downgrade: use another node's for a restore")
	}
	return r
}
