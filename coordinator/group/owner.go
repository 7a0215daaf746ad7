package group

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/ownership"
	"github.com/kcoord/kcoord/storage"
)

// Owns implements machine.Admitter.
func (m *Machine) Owns(id string) bool {
	e := m.dir.Find(id)
	return e != nil && e.exists() && e.own.Move() == nil
}

// Admit implements machine.Admitter. Only the requests of clients and operators depend on the owner.
func (m *Machine) Admit(now time.Time, req Request) (err error) {
	id, one := req.Entity()
	if !one || m.Owns(id) {
		return nil
	}
	e := m.dir.Find(id)
	switch r := req.(type) {
	case *CommitBy, Commit, TxnCommit, Fetch, Heartbeat, ConsumerHeartbeat, ConsumerDescribe, Join, Sync, Leave, DeleteOffsets, Describe, Observe, Delete:
		if err = e.own.Admit(now, e.exists()); e.isDraining() && m.waitsForBroker(e, req) {
			err = ownership.ErrHeld
		}
	case SetOffsets:
		if r.IsImport {
			return e.own.AdmitImport()
		}
		err = e.own.Admit(now, e.exists())
	case ownership.Ask:
		err = e.own.AdmitQuestion(now, e.exists(), r.Question)
	default:
		return nil
	}
	m.dir.Used(e, now, e.idle())
	return err
}

// handleOwnership handles a request of package ownership. Another request can call it with an ownership.Log, to log a
// phase of a move in the same step as its own records.
func (m *Machine) handleOwnership(e *entry, r ownership.Request, out *output) Response {
	resp := e.own.Handle(m.now, e.exists(), r, func(key, value []byte) { out.Record(private(key, value)) })
	m.resize(e, m.hard.Group(e.id))
	return resp
}

// private returns a private record. A nil value makes it a tombstone.
func private(key, value []byte) state.Record {
	return state.Record{Kind: state.KindOrphan, Key: key, Value: value, Tombstone: value == nil}
}

// applyPrivate applies an orphan if it is a private record of a group.
func (m *Machine) applyPrivate(offset storage.Offset, rec *state.Record) {
	id, _, ok := ownership.ParseKey(rec.Key)
	if !ok {
		return
	}
	e := m.residentEntry(id)
	wasIdle := e.idle()
	e.own.Apply(rec.Key, rec.Value)
	m.dir.Applied(e, offset)
	m.resize(e, m.hard.Group(id))
	if e.idle() != wasIdle {
		m.used(e)
	}
}
