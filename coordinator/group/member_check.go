package group

import (
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// This file notes the transactional commits that name no current member, for the report to operators.

// MemberChecks adds a group to the report if transactional commits for that group name no current member. It must not be called
// during a step of the state machine.
func (m *Machine) MemberChecks(report *membercheck.Report) {
	m.checked.AddTo(report, m.listedTopic, func(id string) bool { return m.cfg.legacy(id) != LegacyDenied })
}

func (r TxnCommit) client() membercheck.Client {
	return membercheck.Client{ID: r.By.ClientID, Host: r.By.Host, TransactionalID: r.TransactionalID}
}

// noteTxnCommit records the decision of mayTxnCommit about a transactional commit.
func (m *Machine) noteTxnCommit(e *entry, r TxnCommit, code int16, legacy LegacyCommit, out *output) {
	switch {
	case legacy != LegacyNot:
		m.checked.NoteWithoutMember(e.id, r.client(), m.now, false)
	case code == none:
		m.checked.NoteMember(e.id, r.TransactionalID)
	default:
		m.noteStale(e, r, code)
	}
	if legacy == LegacyDenied {
		m.storeRefusal(e, r, out)
	}
	if legacy == LegacyDenied || legacy == LegacyWarned {
		m.warnOfLegacy(r, m.causeOf(e.id, legacy), out)
	}
}

func (m *Machine) noteStale(e *entry, r TxnCommit, code int16) {
	if code == invalidGroupID || code == invalidProducerEpoch {
		return
	}
	g := m.hard.Group(e.id)
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if p.Offset > committedOffset(g, &state.Record{Topic: t.Topic, Partition: p.Partition}).Offset {
				m.checked.NoteStale(e.id, r.client(), m.now, code, entity.PartitionOf(t.Topic, p.Partition))
				return
			}
		}
	}
}

func (m *Machine) warnOfLegacy(r TxnCommit, cause membercheck.Cause, out *output) {
	if unlogged, isDue := m.checked.MayWarn(r.Group, m.now); isDue {
		out.Effect(membercheck.Warning{Group: r.Group, By: r.client(), Version: r.Version, Cause: cause, Unlogged: unlogged})
	}
}

// causeOf returns why the legacy policy has denied a commit, or zero if the commit was not denied.
func (m *Machine) causeOf(id string, legacy LegacyCommit) membercheck.Cause {
	switch {
	case legacy != LegacyDenied:
		return 0
	case m.cfg.legacy(id) == LegacyDenied:
		return membercheck.NoMember
	}
	return membercheck.NotCured
}

// noteAccepted is called for an accepted commit. Machine.checked remembers one partition of a group's refused commits from stale
// members. If the accepted commit includes that partition, Machine.checked forgets those refusals.
func (m *Machine) noteAccepted(e *entry, recs []state.Record) {
	for i := 0; i < len(recs) && m.checked.Has(e.id); i++ {
		m.checked.NoteAccepted(e.id, entity.PartitionOf(recs[i].Topic, recs[i].Partition))
	}
}

// notePassage updates Machine.checked for a group that the broker owns. kcoord passes transactional commits on to such a group,
// and notePassage records whether one of them lacked a member id.
func (m *Machine) notePassage(e *entry) {
	switch seen := e.own.TxnCommits(); {
	case !seen.WithoutMember.IsZero():
		m.checked.NoteWithoutMember(e.id, membercheck.Client{ID: seen.ClientID, Host: seen.Host, TransactionalID: seen.TransactionalID}, seen.WithoutMember, true)
	case !seen.WithMember.IsZero():
		m.checked.Forget(e.id)
	}
}
