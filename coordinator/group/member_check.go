package group

import (
	"bytes"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// This file keeps a group's way back after a refusal, so that no later commit skips records silently. Package membercheck decides.

// MemberChecks adds the groups whose transactional commits name no current member. It must not be called during a step.
func (m *Machine) MemberChecks(report *membercheck.Report) {
	m.checked.AddTo(report, m.listedTopic, func(id string) bool { return m.cfg.legacy(id) != LegacyDenied })
}

// listedTopic is a membercheck.TopicIDs.
func (m *Machine) listedTopic(name string) (id [16]byte, exists bool) {
	catalog := m.consumers.Catalog()
	t, isListed := catalog.ByName(name)
	return t.ID, isListed || catalog == nil
}

// isInForce reports whether a refused topic still exists.
func (m *Machine) isInForce(refused *membercheck.Record) bool {
	return len(refused.WithoutEnded(m.listedTopic).Topics) > 0
}

func (e *entry) storedRefusals() []byte {
	if e.isGuarded() {
		return e.guardedRefusals()
	}
	return e.own.Record(membercheck.Label)
}

func (e *entry) hasRefused() bool { return e.storedRefusals() != nil }

func (e *entry) readRefused() *membercheck.Record {
	if r := e.decodeRefused(e.storedRefusals()); r != nil {
		return r
	}
	return membercheck.Decode(nil)
}

// decodeRefused returns nil for a missing value.
func (e *entry) decodeRefused(value []byte) *membercheck.Record {
	if value == nil {
		e.refusals = nil
		return nil
	}
	return e.refusalCache().Decode(value)
}

func (e *entry) refusalCache() *membercheck.Cache {
	if e.refusals == nil {
		e.refusals = new(membercheck.Cache)
	}
	return e.refusals
}

func (m *Machine) writeRefused(e *entry, r *membercheck.Record, out *output) {
	label := membercheck.Label
	r.IsGuarded = e.isGuarded()
	if r.IsGuarded {
		label = ownership.Guard
	}
	r.UpdateHold(func() []string { return m.memberIDs(e) })
	if value := e.refusalCache().Encode(r); !bytes.Equal(value, e.own.Record(label)) {
		out.Record(private(ownership.Key(e.id, label), value))
	}
}

func (e *entry) dropRefused(out *output) {
	switch {
	case !e.hasRefused():
	case e.isGuarded():
		out.Record(private(ownership.Key(e.id, ownership.Guard), []byte(membercheck.NoRefusals)))
	default:
		out.Record(private(ownership.Key(e.id, membercheck.Label), nil))
	}
}

// heldBy returns the record that holds a group's offsets, or nil.
func (m *Machine) heldBy(e *entry) *membercheck.Record {
	if !e.hasRefused() {
		return nil
	}
	if refused := e.readRefused().WithoutEnded(m.listedTopic); refused.IsHeld() {
		return refused
	}
	return nil
}

// fetchUnlessHeld lets the consumers of a held group try again. They name their partitions, so a list of all offsets is answered.
func (m *Machine) fetchUnlessHeld(e *entry, r Fetch, out *output) *kmsg.OffsetFetchResponseGroup {
	if isConsumer := len(r.Topics) > 0 && r.Memory != nil; isConsumer && m.heldBy(e) != nil {
		return refuseFetch(r, coordinatorLoadInProgress)
	}
	return m.fetch(e, r, out)
}

// allMembersWait reports whether a group is held, and none of its members has got an offset.
func (m *Machine) allMembersWait(e *entry) bool {
	held := m.heldBy(e)
	return held != nil && !slices.ContainsFunc(m.memberIDs(e), func(id string) bool { return !held.IsWaiting(id) })
}

func (m *Machine) memberIDs(e *entry) (ids []string) {
	if e.members != nil && !e.members.Empty() {
		for _, member := range m.describe(e).Members {
			ids = append(ids, member.MemberID)
		}
	}
	return ids
}

// mayBePlain is false for an offset that is known to come from a transaction. Stored offsets do not show that.
func (m *Machine) mayBePlain(e *entry, o state.Offset) bool {
	return o.Offset >= 0 && o.At < max(e.plainEnd, m.openedAt)
}

// subscriptions returns the topics that the members are known to read.
func (m *Machine) subscriptions(e *entry) (topics []string) {
	catalog := m.consumers.Catalog()
	if e.members == nil || e.members.Empty() || catalog == nil {
		return nil
	}
	for t := range catalog.All() {
		if is, _ := e.members.Subscribes(t.Name); is {
			topics = append(topics, t.Name)
		}
	}
	slices.Sort(topics)
	return topics
}

func (r TxnCommit) client() membercheck.Client {
	return membercheck.Client{ID: r.By.ClientID, Host: r.By.Host, TransactionalID: r.TransactionalID}
}

func (m *Machine) checkedOffset(e *entry, rec *state.Record) membercheck.Offset {
	before := committedOffset(m.hard.Group(e.id), rec)
	return membercheck.Offset{
		TopicPartition: entity.PartitionOf(rec.Topic, rec.Partition), TopicID: rec.Offset.TopicID, Offset: rec.Offset.Offset,
		Committed: before.Offset, MayBePlain: m.mayBePlain(e, before),
	}
}

func (m *Machine) checkedOffsets(e *entry, r TxnCommit) (all []membercheck.Offset) {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			rec := state.Record{Topic: t.Topic, Partition: p.Partition, Offset: state.Offset{Offset: p.Offset, TopicID: t.TopicID}}
			o := m.checkedOffset(e, &rec)
			if committed, has := r.atBroker[o.TopicPartition]; has {
				o.Committed, o.MayBePlain = committed, true
			}
			all = append(all, o)
		}
	}
	return all
}

func (m *Machine) checkedRecords(e *entry, recs []state.Record) (all []membercheck.Offset) {
	for i := range recs {
		all = append(all, m.checkedOffset(e, &recs[i]))
	}
	return all
}

func (r TxnCommit) checkedProducer() membercheck.Producer {
	p := membercheck.Producer{Name: membercheck.FingerprintOf(r.TransactionalID), ID: r.ProducerID, NextEpoch: r.ProducerEpoch}
	if isVersion2 := r.Version >= 5; isVersion2 {
		p.NextEpoch++
	}
	return p
}

// wasRefused reports whether a commit comes from a refused producer, which may have gone past the refused records.
func (e *entry) wasRefused(r TxnCommit) bool {
	return e.hasRefused() && e.readRefused().IsRefused(r.TransactionalID, r.ProducerID, r.ProducerEpoch)
}

// noteTxnCommit follows the decision of mayTxnCommit.
func (m *Machine) noteTxnCommit(e *entry, r TxnCommit, code int16, legacy LegacyCommit, out *output) {
	switch {
	case legacy != LegacyNot:
		m.checked.NoteWithoutMember(e.id, r.client(), m.now, false)
		if legacy == LegacyWarned {
			m.warnOfLegacy(r, 0, out)
		}
	case code == none:
		m.checked.NoteMember(e.id, r.TransactionalID)
	default:
		m.noteStale(e, r, code)
		return
	}
	// kcoord refuses each commit of a broker's transaction until the group has followed it to the broker. That move waits for the cure.
	awaitsCure := r.ProducerID < 0 && !e.isGuarded() && legacy != LegacyNot && e.hasRefused() && m.isInForce(e.readRefused())
	if code == none && !awaitsCure {
		return
	}
	refused := e.readRefused()
	mayReturn := func(name string) ([16]byte, bool) { // an absent topic keeps its way back
		id, _ := m.listedTopic(name)
		return id, true
	}
	if len(refused.WithoutEnded(mayReturn).Topics) == 0 {
		refused = membercheck.Decode(nil) // new topics have replaced those of the earlier refusals
	}
	if refused.Count == 0 {
		refused.Inputs = m.subscriptions(e)
	}
	refused.Refuse(m.now, r.client(), r.checkedProducer(), m.checkedOffsets(e, r))
	m.writeRefused(e, refused, out)
	if code != none {
		m.warnOfLegacy(r, m.causeOf(e.id, legacy), out)
	}
}

func (m *Machine) noteStale(e *entry, r TxnCommit, code int16) {
	if code == invalidGroupID || code == invalidProducerEpoch {
		return
	}
	offsets := m.checkedOffsets(e, r)
	if i := slices.IndexFunc(offsets, func(o membercheck.Offset) bool { return o.Offset > o.Committed }); i >= 0 {
		m.checked.NoteStale(e.id, r.client(), m.now, code, offsets[i].TopicPartition)
	}
}

func (m *Machine) warnOfLegacy(r TxnCommit, cause membercheck.Cause, out *output) {
	if unlogged, isDue := m.checked.MayWarn(r.Group, m.now); isDue {
		out.Effect(membercheck.Warning{Group: r.Group, By: r.client(), Version: r.Version, Cause: cause, Unlogged: unlogged})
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

// noteReset gets the records of an operator's change.
func (m *Machine) noteReset(e *entry, recs []state.Record, out *output) {
	if !e.hasRefused() {
		return
	}
	refused := e.readRefused()
	for _, rec := range recs {
		if rec.Kind == state.KindOffset && !rec.Tombstone {
			refused.Reset(m.now, entity.PartitionOf(rec.Topic, rec.Partition), rec.Offset.Offset)
		}
	}
	m.writeRefused(e, refused, out)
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
	refused := e.readRefused()
	if !m.isInForce(refused) {
		return
	}
	passed := refused.CommitPlain(m.now, m.checkedRecords(e, recs))
	m.writeRefused(e, refused, out)
	m.rememberPassed(e, passed, recs, withMember(m.sender.Actor, r.MemberID, r.Generation), out)
}

// noteMarker gets the marker of each transaction, before its offsets are committed.
func (m *Machine) noteMarker(r Marker, out *output) {
	if !r.Commit {
		return
	}
	hasRefused := func(_ *state.Group, rec state.Record) bool { return m.dir.Find(rec.Group).hasRefused() }
	for _, recs := range m.hard.Outcome(r.Producer, hasRefused) {
		e := m.dir.Find(recs[0].Group)
		refused := e.readRefused()
		passed := refused.CommitInTxn(m.now, m.checkedRecords(e, recs))
		m.writeRefused(e, refused, out)
		m.rememberPassed(e, passed, recs, m.senderOf(r, e.id), out)
	}
}

// offsetKey is a partition of a group.
type offsetKey struct {
	group string
	entity.TopicPartition
}

// rememberPassed writes an event for the offsets of a commit that have passed the way back. It replaces their ordinary event.
func (m *Machine) rememberPassed(e *entry, passed []entity.TopicPartition, recs []state.Record, by history.Actor, out *output) {
	if len(passed) == 0 || !m.cfg.History {
		return
	}
	for _, tp := range passed {
		m.passed[offsetKey{e.id, tp}] = true
	}
	ev := history.Event{Kind: history.Committed, IsCommit: true, By: by, Detail: history.PastRefused.Phrase()}
	ev.Changes = slices.DeleteFunc(changesOf(m.hard.Group(e.id), recs), func(c history.Change) bool {
		return !m.passed[offsetKey{e.id, entity.PartitionOf(c.Topic, c.Partition)}]
	})
	if len(ev.Changes) > 0 {
		m.writeEvent(e.id, ev, m.journal.Add, out)
	}
}

func (m *Machine) beginRefused(e *entry, r membercheck.Begin, out *output) Done {
	refused := e.readRefused()
	if !refused.AwaitsBegin(r.TransactionalID) {
		return Done{}
	}
	lastPlain := r.LastCommit
	if g := m.hard.Group(e.id); g != nil {
		g.EachOffset(func(_ string, _ int32, o state.Offset) { // an auto-commit also covers the partitions that were only polled
			if m.mayBePlain(e, o) && o.Committed.After(lastPlain) {
				lastPlain = o.Committed
			}
		})
	}
	refused.Begin(r.TransactionalID, r.At, lastPlain)
	m.writeRefused(e, refused, out)
	return Done{}
}

// EndRefusals deletes the membercheck.Record of a group for a cure, if it still has this number of refusals. The response says whether it has.
type EndRefusals struct {
	Group    string
	Refusals int64
	By       history.Actor
	// IsUnmoved is true for the usual cure, which changes no offset. The history then has no other event for it.
	IsUnmoved bool
}

// Entity implements Request.
func (r EndRefusals) Entity() (string, bool) { return r.Group, true }

func (m *Machine) endRefused(e *entry, r EndRefusals, out *output) (isEnded bool) {
	if e.readRefused().Count != r.Refusals {
		return false
	}
	e.dropRefused(out)
	if m.cfg.History && r.IsUnmoved {
		m.writeEvent(e.id, history.Event{Kind: history.Reset, By: r.By, Detail: history.Cured.Phrase()}, m.journal.Add, out)
	}
	return true
}

func refuseEndRefused(EndRefusals, int16) bool { return false }

func (m *Machine) expireRefused(e *entry, _ membercheck.Expire, out *output) Done {
	if !e.hasRefused() || e.exists() && m.heldBy(e) != nil { // a hold lasts as long as its offsets
		return Done{}
	}
	end := time.UnixMilli(e.readRefused().At).Add(m.cfg.Retention)
	if e.own.Move() == nil && !end.After(m.now) && m.until(end, m.cfg.Retention) <= 0 {
		e.dropRefused(out)
		m.checked.Forget(e.id)
	}
	return Done{}
}
