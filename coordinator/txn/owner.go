package txn

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
)

// Owns is part of machine.Admitter.
func (m *Machine) Owns(id string) bool {
	e := m.dir.Find(id)
	return e != nil && e.Stored && e.own.Move() == nil
}

// Admit is part of machine.Admitter. It checks whether kcoord or the broker owns the id. It checks only requests from clients and
// operators, and admits all others.
func (m *Machine) Admit(now time.Time, req Request) (err error) {
	id, one := req.Entity()
	if !one || m.Owns(id) {
		return nil
	}
	e := m.dir.Find(id)
	switch r := req.(type) {
	case Init, AddPartitions, AddOffsets, AddImplicit, BeginWrite, VerifyOffsets, BeginOffsets, End, Describe, Explain:
		err = e.own.Admit(now, e.Stored)
	case ForceEnd:
		if !r.timedOut {
			err = e.own.Admit(now, e.Stored)
		}
	case ownership.Ask:
		err = e.own.AdmitQuestion(now, e.Stored, r.Question)
	default:
		return nil
	}
	m.dir.Used(e, now, e.idle())
	return err
}

// handleOwnership handles a request of package ownership.
func (m *Machine) handleOwnership(e *entry, r ownership.Request, out *output) Response {
	resp := e.own.Handle(m.now, e.Stored, r, func(key, value []byte) { out.Record(state.Exactly(key, value)) })
	m.resize(e)
	return resp
}

// applyPrivate applies one of kcoord's own records about a transactional id. It is called for records whose key has none of
// Kafka's types, and ignores those that are not kcoord's.
func (m *Machine) applyPrivate(offset storage.Offset, rec *state.Record) {
	id, label, ok := ownership.ParseKey(rec.Key)
	if !ok {
		return
	}
	e := m.dir.Entry(id)
	e.own.Apply(int64(offset), rec.Key, rec.Value)
	if label == ownership.ProducerChange {
		m.applyDoubts(e, offset < m.cfg.RestoredBefore)
	}
	m.dir.Applied(e, offset)
	m.resize(e)
	m.dir.Changed(e, m.now, e.idle())
}
