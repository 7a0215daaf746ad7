package group

import (
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// This file checks that transactional commits name a current member, for the guarded groups: groups that the broker coordinates,
// but whose commits kcoord still checks. Package ownership says which groups are guarded.

// GuardedCommit is a request to check a transactional commit for a group that the broker coordinates. kcoord sends it before it
// forwards a commit that names no current member. The response is a TxnCommitted.
type GuardedCommit struct {
	TxnCommit
	// Committed contains the group's offsets at the broker, which the machine needs to store a denied commit. If Committed is
	// nil, the machine reports a denial but does not store it. The caller then fetches the offsets, and sends the request again.
	Committed map[entity.TopicPartition]int64
}

// Entity implements Request.
func (r GuardedCommit) Entity() (string, bool) { return r.Group, true }

func (e *entry) isGuarded() bool { return e.own.IsGuarded(e.exists()) }

func (m *Machine) guardedCommit(e *entry, r GuardedCommit, out *output) TxnCommitted {
	if !e.isGuarded() {
		return refuseGuardedCommit(r, none)
	}
	r.atBroker = r.Committed
	code, legacy := m.mayCommitWithoutMember(e, r.TxnCommit)
	if legacy != LegacyDenied || r.Committed != nil {
		if code != none {
			m.rememberTxnCommit(r.TxnCommit, code, legacy, out)
		}
		m.noteTxnCommit(e, r.TxnCommit, code, legacy, out)
	}
	return TxnCommitted{TxnCommitReply(r.TxnOffsetCommitRequest, code), legacy}
}

func refuseGuardedCommit(r GuardedCommit, code int16) TxnCommitted {
	return refuseTxnCommit(r.TxnCommit, code)
}

func (m *Machine) setGuard(e *entry, r membercheck.Guard, out *output) Done {
	key, isOn := ownership.Key(e.id, ownership.Guard), e.own.Record(ownership.Guard) != nil
	if r.IsOn == isOn {
		return Done{}
	}
	if e.isGuarded() || r.IsOn {
		m.checked.NoteMove(e.id, !r.IsOn)
	}
	if r.IsOn {
		out.Record(private(key, []byte(membercheck.NoRefusals)))
	} else {
		out.Record(private(key, nil))
	}
	return Done{}
}

func (m *Machine) followGuarded(e *entry, r membercheck.Follow, out *output) Done {
	if e.isGuarded() && e.hasRefused() {
		refused := e.readRefused()
		refused.Commit(m.now, r.Offsets)
		m.writeRefused(e, refused, out)
	}
	return Done{}
}

// noteGuardedPassage records a transactional commit that the broker has accepted for a guarded group (a group of the broker whose
// commits kcoord checks). It does not wait for the end of the transaction, because kcoord may never see that end.
func (m *Machine) noteGuardedPassage(e *entry, p *history.Passage, out *output) {
	if p.By.TransactionalID == "" {
		return
	}
	if p.By.IsMember() {
		m.checked.NoteMember(e.id, p.By.TransactionalID)
	}
	if !e.hasRefused() {
		return
	}
	if refused := e.readRefused(); refused.Resumed == 0 {
		refused.CommitInTxn(m.now, nil) // a later membercheck.Follow request reports the offsets
		m.writeRefused(e, refused, out)
	}
}

// guardedRefusals returns the encoded record of the commits that kcoord refused while the broker coordinated the group, or nil.
func (e *entry) guardedRefusals() []byte {
	if value := e.own.Record(ownership.Guard); string(value) != membercheck.NoRefusals {
		return value
	}
	return nil
}
