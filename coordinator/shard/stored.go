package shard

import (
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage"
)

// ScanBodies reads stored records like storage.Log.ScanBodies. It loads nothing into the machine, and does not hold the
// shard's lock while it reads.
func (s *Shard[Req, Rec, Resp, Eff]) ScanBodies(entities []string, visit func(entity int, at storage.Offset, r storage.Record)) error {
	defer panics.Exit()
	log, err := s.openLog()
	if err != nil {
		return err
	}
	return log.ScanBodies(entities, visit)
}

// Stored visits the records of an entity like storage.Log.Load. It does not hold the shard's lock while it reads.
func (s *Shard[Req, Rec, Resp, Eff]) Stored(entity string, visit func(storage.Offset, storage.Record) error) error {
	defer panics.Exit()
	log, err := s.openLog()
	if err != nil {
		return err
	}
	return log.Load([]byte(entity), visit)
}

// openLog opens the shard, and returns its log for reads without the lock.
func (s *Shard[Req, Rec, Resp, Eff]) openLog() (storage.Log, error) {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	err := s.ensureOpen()
	return s.log, err
}
