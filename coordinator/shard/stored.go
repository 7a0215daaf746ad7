package shard

import (
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage"
)

// ScanBodies reads stored records like a storage.BodyScanner, but it may visit headers too. It loads nothing into the
// machine, and does not hold the shard's lock while it reads.
func (s *Shard[Req, Rec, Resp, Eff]) ScanBodies(entities []string, visit func(entity int, at storage.Offset, r storage.Record)) error {
	defer panics.Exit()
	log, err := s.openLog()
	if err != nil {
		return err
	}
	if scanner, ok := log.(storage.BodyScanner); ok {
		return scanner.ScanBodies(entities, visit)
	}
	for i, entity := range entities {
		err := log.Load([]byte(entity), func(at storage.Offset, r storage.Record) error {
			if r.Txn.Kind != storage.Pending {
				visit(i, at, r)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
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
