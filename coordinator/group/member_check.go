package group

import (
	"bytes"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/membercheck"
	"github.com/kcoord/kcoord/internal/ownership"
)

// This file keeps a group's refused offsets, so that no later commit skips their records silently. Package membercheck decides.

// MemberChecks adds the groups whose transactional commits name no current member. It must not be called during a step.
func (m *Machine) MemberChecks(report *membercheck.Report) {
	m.checked.AddTo(report, m.now, func(id string) bool { return m.cfg.legacy(id) != LegacyDenied })
}

func (e *entry) hasRefused() bool { return e.own.Record(membercheck.Label) != nil }

func (e *entry) readRefused() *membercheck.Record {
	return membercheck.Decode(e.own.Record(membercheck.Label))
}

func (e *entry) writeRefused(r *membercheck.Record, out *output) {
	if value := r.Encode(); !bytes.Equal(value, e.own.Record(membercheck.Label)) {
		out.Record(private(ownership.Key(e.id, membercheck.Label), value))
	}
}

func (e *entry) dropRefused(out *output) { e.writeRefused(&membercheck.Record{}, out) }

func (e *entry) memberFingerprints() (all []membercheck.Fingerprint) {
	if e.members == nil || e.members.Empty() {
		return nil
	}
	for _, mb := range e.members.Observe().Members {
		all = append(all, membercheck.FingerprintOf(mb.MemberID))
	}
	return all
}

func (r TxnCommit) client() membercheck.Client {
	return membercheck.Client{ID: r.By.ClientID, Host: r.By.Host, TransactionalID: r.TransactionalID}
}

func (m *Machine) checkedOffset(e *entry, rec *state.Record) membercheck.Offset {
	return membercheck.Offset{
		TopicPartition: entity.PartitionOf(rec.Topic, rec.Partition), TopicID: rec.Offset.TopicID, Offset: rec.Offset.Offset,
		Accepted: committedOffset(m.hard.Group(e.id), rec).Offset,
	}
}

func (m *Machine) checkedOffsets(e *entry, r TxnCommit) (all []membercheck.Offset) {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			rec := state.Record{Topic: t.Topic, Partition: p.Partition, Offset: state.Offset{Offset: p.Offset, TopicID: t.TopicID}}
			all = append(all, m.checkedOffset(e, &rec))
		}
	}
	return all
}

func (m *Machine) checkedCommit(e *entry, r TxnCommit, legacy LegacyCommit) *membercheck.Commit {
	c := &membercheck.Commit{
		At: m.now, Offsets: m.checkedOffsets(e, r), Members: e.memberFingerprints(), IsTransactional: true, HasMember: legacy == LegacyNot, Epoch: r.ProducerEpoch,
		Member:   membercheck.FingerprintOf(r.MemberID),
		Producer: membercheck.Producer{Name: membercheck.FingerprintOf(r.TransactionalID), ID: r.ProducerID, NextEpoch: r.ProducerEpoch},
	}
	if isVersion2 := r.Version >= 5; isVersion2 {
		c.Producer.NextEpoch++
	}
	return c
}

// skipsRefused reports whether an exempt commit comes from an instance that has gone past refused records.
func (m *Machine) skipsRefused(e *entry, r TxnCommit) bool {
	return e.hasRefused() && e.readRefused().Skips(m.checkedCommit(e, r, LegacyAllowed))
}

// noteTxnCommit follows the decision of mayTxnCommit.
func (m *Machine) noteTxnCommit(e *entry, r TxnCommit, code int16, legacy LegacyCommit, out *output) {
	switch {
	case legacy != LegacyNot:
		m.checked.NoteWithoutMember(e.id, r.client(), m.now, false)
		if legacy == LegacyWarned {
			m.warnOfLegacy(r, membercheck.Refusals{}, out)
		}
	case code == none:
		m.checked.NoteMember(e.id, r.TransactionalID)
	default:
		m.noteStale(e, r, code)
		return
	}
	m.checked.NoteOutcome(e.id, code == none)
	if code == none && !e.hasRefused() {
		return
	}
	refused, c := e.readRefused(), m.checkedCommit(e, r, legacy)
	switch {
	case code != none:
		refused.Refuse(c, r.client())
		refusals := refused.Refusals()
		refusals.Cause = m.causeOf(e.id, legacy)
		m.warnOfLegacy(r, refusals, out)
	case r.ProducerID < 0 && refused.HasRestarted(c): // the broker's transaction needs a give-back, which the other partitions would prevent
		refused = &membercheck.Record{}
	case r.ProducerID < 0 && !c.HasMember: // the commit fails until the group is given back
		refused.Count++
	default:
		refused.Accept(c)
	}
	e.writeRefused(refused, out)
}

func (m *Machine) noteStale(e *entry, r TxnCommit, code int16) {
	if code == invalidGroupID || code == invalidProducerEpoch {
		return
	}
	offsets := m.checkedOffsets(e, r)
	if i := slices.IndexFunc(offsets, func(o membercheck.Offset) bool { return o.Offset > o.Accepted }); i >= 0 {
		m.checked.NoteStale(e.id, r.client(), m.now, code, offsets[i].TopicPartition)
	}
}

func (m *Machine) warnOfLegacy(r TxnCommit, refusals membercheck.Refusals, out *output) {
	if unlogged, isDue := m.checked.MayWarn(r.Group, m.now); isDue {
		out.Effect(membercheck.Warning{Group: r.Group, By: r.client(), Version: r.Version, Refusals: refusals, Unlogged: unlogged})
	}
}

// causeOf returns zero unless the commit was denied.
func (m *Machine) causeOf(id string, legacy LegacyCommit) membercheck.Cause {
	switch {
	case legacy != LegacyDenied:
		return 0
	case m.cfg.legacy(id) == LegacyDenied:
		return membercheck.NoMember
	}
	return membercheck.NotRestarted
}

// noteAccepted gets the records of each accepted commit.
func (m *Machine) noteAccepted(e *entry, recs []state.Record) {
	for i := 0; i < len(recs) && m.checked.Has(e.id); i++ {
		m.checked.NoteAccepted(e.id, entity.PartitionOf(recs[i].Topic, recs[i].Partition))
	}
}

// notePassage follows the commits that pass through kcoord to a group of the broker.
func (m *Machine) notePassage(e *entry) {
	switch seen := e.own.TxnCommits(); {
	case !seen.WithoutMember.IsZero():
		m.checked.NoteWithoutMember(e.id, membercheck.Client{ID: seen.ClientID, Host: seen.Host, TransactionalID: seen.TransactionalID}, seen.WithoutMember, true)
	case !seen.WithMember.IsZero():
		m.checked.Forget(e.id)
	}
}

// noteFetch stores that a client has read refused partitions. Its first commit may come after a restart of kcoord.
func (m *Machine) noteFetch(e *entry, r Fetch, out *output) {
	if isClient := r.Memory != nil; !isClient || !e.hasRefused() || m.isBlocked() {
		return
	}
	refused := e.readRefused()
	if r.Topics == nil {
		for _, p := range refused.All {
			p.WasFetched = true
		}
	}
	for _, t := range r.Topics {
		for _, number := range t.Partitions {
			if p := refused.Find(entity.PartitionOf(t.Topic, number)); p != nil {
				p.WasFetched = true
			}
		}
	}
	e.writeRefused(refused, out)
}

// noteReset gets the records of an operator's change.
func (m *Machine) noteReset(e *entry, recs []state.Record, out *output) {
	if !e.hasRefused() {
		return
	}
	refused := e.readRefused()
	for _, rec := range recs {
		if rec.Kind == state.KindOffset && !rec.Tombstone {
			refused.Reset(entity.PartitionOf(rec.Topic, rec.Partition), rec.Offset.Offset)
		}
	}
	e.writeRefused(refused, out)
}

// notePlainCommit gets the records of a commit outside a transaction. A consumer may commit its position when it stops.
func (m *Machine) notePlainCommit(e *entry, r Commit, recs []state.Record, out *output) {
	m.noteAccepted(e, recs)
	if !e.hasRefused() {
		return
	}
	if m.sender.IsTool() && r.Generation < 0 { // the history has it as a reset
		m.noteReset(e, recs, out)
		return
	}
	refused, c := e.readRefused(), &membercheck.Commit{Members: e.memberFingerprints()}
	for i := range recs {
		c.Offsets = append(c.Offsets, m.checkedOffset(e, &recs[i]))
	}
	refused.Accept(c)
	m.reportDoubts(e, refused, recs, withMember(m.sender.Actor, r.MemberID, r.Generation), out)
}

// noteMarker reports the offsets of a committed transaction that were accepted in doubt.
func (m *Machine) noteMarker(r Marker, out *output) {
	if !r.Commit {
		return
	}
	hasRefused := func(_ *state.Group, rec state.Record) bool { return m.dir.Find(rec.Group).hasRefused() }
	for _, recs := range m.hard.Outcome(r.Producer, hasRefused) {
		e := m.dir.Find(recs[0].Group)
		m.reportDoubts(e, e.readRefused(), recs, m.senderOf(r, e.id), out)
	}
}

// offsetKey is a partition of a group.
type offsetKey struct {
	group string
	entity.TopicPartition
}

// reportDoubts writes an event for those committed offsets that are in doubt, and forgets their refusals.
func (m *Machine) reportDoubts(e *entry, refused *membercheck.Record, recs []state.Record, by history.Actor, out *output) {
	ev := history.Event{Kind: history.Committed, IsCommit: true, By: by, Detail: history.PastRefused.Phrase()}
	for _, c := range changesOf(m.hard.Group(e.id), recs) {
		tp := entity.PartitionOf(c.Topic, c.Partition)
		if p := refused.Find(tp); p != nil && p.IsInDoubt && isForward(c) {
			refused.Forget(tp)
			ev.Changes = append(ev.Changes, c)
			m.doubts[offsetKey{e.id, tp}] = true
		}
	}
	e.writeRefused(refused, out)
	if ev.Changes == nil {
		return
	}
	if m.cfg.History {
		m.writeEvent(e.id, ev, m.journal.Add, out)
	} else {
		out.Effect(membercheck.Doubt{Group: e.id, Changes: ev.Changes})
	}
}

// expireRefused keeps the refusals of a group that exists, because its application may still run.
func (m *Machine) expireRefused(e *entry, _ membercheck.Expire, out *output) Done {
	end := time.UnixMilli(e.readRefused().At).Add(m.cfg.Retention)
	if !e.exists() && e.own.Move() == nil && !end.After(m.now) && m.until(end, m.cfg.Retention) <= 0 {
		e.dropRefused(out)
		m.checked.Forget(e.id)
	}
	return Done{}
}
