package shard

import (
	"cmp"
	"errors"

	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage"
)

// turnAway ends a request that the state machine has not admitted. It returns most errors at once. But it delays ErrAtBroker
// until all earlier records are durable, because one of these records may have made the broker the owner.
func (s *Shard[Req, Rec, Resp, Eff]) turnAway(why error, reply func(Resp, error)) error {
	if !errors.Is(why, ownership.ErrAtBroker) {
		return why
	}
	s.refuse(why, reply)
	return nil
}

// refuse replies with an error once all earlier records are durable.
func (s *Shard[Req, Rec, Resp, Eff]) refuse(why error, reply func(Resp, error)) {
	if !s.log.Current() {
		s.confirm()
	}
	s.send(delivery[Resp, Eff]{kind: response, reply: func(none Resp, err error) { reply(none, cmp.Or(err, why)) }})
}

// Owns calls machine.Admitter.Owns. It reads nothing from disk, and does not wait until the state is durable. So the result is
// only a hint.
func (s *Shard[Req, Rec, Resp, Eff]) Owns(entity string) bool {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	return s.admitter != nil && s.admitter.Owns(entity)
}

// Orphans opens the shard, and returns a reader for its durable records that the index assigns to no entity (orphans). The reader
// needs no lock.
func (s *Shard[Req, Rec, Resp, Eff]) Orphans() (storage.OrphanReader, error) {
	return s.openLog()
}

// PrivateKeys visits those keys of kcoord's own (private) records that begin with prefix. It sees only durable records, and reads
// without the shard's lock.
func (s *Shard[Req, Rec, Resp, Eff]) PrivateKeys(prefix string, visit func(key []byte)) error {
	defer panics.Exit()
	log, err := s.openLog()
	if err != nil {
		return err
	}
	return log.LoadOrphans([][]byte{[]byte(prefix)}, func(_ storage.Offset, r storage.Record) error {
		visit(r.Key)
		return nil
	})
}
