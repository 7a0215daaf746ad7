package group

import (
	"bytes"
	"slices"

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
		m.history.rememberTxnCommit(r.TxnCommit, code, legacy, out)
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
		out.Record(private(key, membercheck.EmptyGuard(r.HasConsumers)))
	} else {
		out.Record(private(key, nil))
	}
	return Done{}
}

// guardHasConsumers returns membercheck.Record.HasConsumers, also for a guarded group without refusals.
func (e *entry) guardHasConsumers() bool {
	return e.refused != nil && e.refused.HasConsumers || bytes.Equal(e.own.Record(ownership.Guard), membercheck.EmptyGuard(true))
}

// mayForward returns an error code if a request of a guarded group must not reach the broker before the group's cure.
func (m *Machine) mayForward(e *entry, use *ownership.OffsetUse) int16 {
	isRefused := func(t ownership.UsedTopic) bool {
		if byID, has := m.consumers.Catalog().ByID(t.ID); has {
			t.Name = byID.Name
		}
		id, exists := m.listedTopic(t.Name)
		return exists && e.refused.Covers(t.Name, id)
	}
	switch {
	case use == nil, !e.isGuarded(), e.refused == nil, !e.refused.HasConsumers, !slices.ContainsFunc(use.Topics, isRefused):
		return none
	case use.IsCommit:
		return unknownMemberID
	}
	return coordinatorLoadInProgress
}

// endGuard ends the check of a group that the broker no longer has. The consumers' refusals stay, because the broker never creates
// a group that has only refused commits. They move to a record that makes kcoord the owner, unless the broker must keep the name.
func (m *Machine) endGuard(e *entry, out *output) {
	if !m.needsCure(e) || !e.refused.HasConsumers {
		m.setGuard(e, membercheck.Guard{}, out)
		m.checked.Forget(e.id)
		return
	}
	if e.own.WasNew() {
		refused := *e.refused
		refused.IsGuarded, refused.HasConsumers = false, false
		out.Record(private(ownership.Key(e.id, membercheck.Label), refused.Encode()))
		out.Record(private(ownership.Key(e.id, ownership.Guard), nil))
	}
}
