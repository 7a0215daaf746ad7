package group

import (
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// This file checks that transactional commits name a current member, for the guarded groups: groups that the broker coordinates,
// but whose commits kcoord still checks. Package ownership says which groups are guarded.

// GuardedCommit is a request to check a transactional commit for a group that the broker coordinates. kcoord sends it before it
// forwards a commit that names no current member. The response is a TxnCommitted.
type GuardedCommit struct{ TxnCommit }

// Entity implements Request.
func (r GuardedCommit) Entity() (string, bool) { return r.Group, true }

func (e *entry) isGuarded() bool { return e.own.IsGuarded(e.exists()) }

func (m *Machine) guardedCommit(e *entry, r GuardedCommit, out *output) TxnCommitted {
	if !e.isGuarded() {
		return refuseGuardedCommit(r, none)
	}
	code, legacy := m.mayCommitWithoutMember(e, r.TxnCommit)
	if code != none {
		m.rememberTxnCommit(r.TxnCommit, code, legacy, out)
	}
	m.noteTxnCommit(e, r.TxnCommit, code, legacy, out)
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
