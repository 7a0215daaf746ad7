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

// When kcoord refuses a transactional commit, the code in this file stores the offsets that the group had before. They are called
// the group's "way back". With them, kcoord notices if a later commit skips the input records of the refused transaction. Package
// membercheck contains the rules.

// MemberChecks adds a group to the report if transactional commits for that group name no current member. It must not be called
// during a step of the state machine.
func (m *Machine) MemberChecks(report *membercheck.Report) {
	m.checked.AddTo(report, m.listedTopic, func(id string) bool { return m.cfg.legacy(id) != LegacyDenied })
}

// listedTopic looks up a topic's id in the catalog, as a membercheck.TopicIDs. While there is no catalog, every topic counts as
// existing.
func (m *Machine) listedTopic(name string) (id [16]byte, exists bool) {
	catalog := m.consumers.Catalog()
	t, isListed := catalog.ByName(name)
	return t.ID, isListed || catalog == nil
}

// isInForce reports whether a group's refused commits still matter. They do while at least one of their topics exists.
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

// decodeRefused decodes a record of refused commits, using the entry's cache. It returns nil if value is nil.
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

// heldBy returns the record of a group's refused commits if they currently keep its consumers from fetching offsets. Otherwise it
// returns nil.
func (m *Machine) heldBy(e *entry) *membercheck.Record {
	if !e.hasRefused() {
		return nil
	}
	if refused := e.readRefused().WithoutEnded(m.listedTopic); refused.IsHeld() {
		return refused
	}
	return nil
}

// fetchUnlessHeld is like fetch, but tells consumers to retry while kcoord withholds the group's offsets after refused commits.
// It still answers a request for all offsets, which cannot come from a consumer, because consumers always name their partitions.
func (m *Machine) fetchUnlessHeld(e *entry, r Fetch, out *output) *kmsg.OffsetFetchResponseGroup {
	if isConsumer := len(r.Topics) > 0 && r.Memory != nil; isConsumer && m.heldBy(e) != nil {
		return refuseFetch(r, coordinatorLoadInProgress)
	}
	return m.fetch(e, r, out)
}

// allMembersWait reports whether kcoord withholds a group's offsets from its consumers, and all members are still waiting for
// their first offset.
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

// mayBePlain reports whether an offset may have been committed outside a transaction. Records do not store how an offset was
// committed, so this is true for all offsets from before the shard opened.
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

// wasRefused reports whether kcoord has refused an earlier commit of r's producer. The producer's application may then have
// skipped the input records that the refused commit covered.
func (e *entry) wasRefused(r TxnCommit) bool {
	return e.hasRefused() && e.readRefused().IsRefused(r.TransactionalID, r.ProducerID, r.ProducerEpoch)
}

// noteTxnCommit records the decision of mayTxnCommit about a transactional commit.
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
	// A negative producer id means that the broker coordinates the transaction. kcoord then refuses the offset commit until the
	// group has moved to the broker too. If the group already has a record of refused commits, that move waits until an operator
	// runs "kcoord groups cure".
	awaitsCure := r.ProducerID < 0 && !e.isGuarded() && legacy != LegacyNot && e.hasRefused() && m.isInForce(e.readRefused())
	if code == none && !awaitsCure {
		return
	}
	refused := e.readRefused()
	mayReturn := func(name string) ([16]byte, bool) { // treats a missing topic as existing: it may return, so the commits that were refused for it still count
		id, _ := m.listedTopic(name)
		return id, true
	}
	if len(refused.WithoutEnded(mayReturn).Topics) == 0 {
		refused = membercheck.Decode(nil) // each topic of the earlier refusals was deleted and created again, so forget those refusals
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

// causeOf returns why the legacy policy has denied a commit, or zero if the commit was not denied.
func (m *Machine) causeOf(id string, legacy LegacyCommit) membercheck.Cause {
	switch {
	case legacy != LegacyDenied:
		return 0
	case m.cfg.legacy(id) == LegacyDenied:
		return membercheck.NoMember
	}
	return membercheck.NotRestarted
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

// noteReset adds the offsets that an operator has set to the group's record of refused commits, if it has one.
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

// notePlainCommit updates the group's record of refused commits after a non-transactional commit. A consumer may commit its
// position when it stops. That position can be past the input records of a refused transaction, which would then be skipped.
func (m *Machine) notePlainCommit(e *entry, r Commit, recs []state.Record, out *output) {
	m.noteAccepted(e, recs)
	if !e.hasRefused() {
		return
	}
	if m.sender.IsTool() && r.Generation < 0 { // a tool's commit without a generation counts as a reset of offsets, as it does in the history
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

// noteMarker is called for each marker, before the pending offsets take effect. If the marker commits offsets to a group that has
// a record of refused commits, noteMarker adds those offsets to that record.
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

// rememberPassed writes a history event for a commit that may have skipped the input records of an earlier, refused commit.
// passed lists the partitions whose offsets are now higher than before the refusal. These partitions appear in the new event, and
// are left out of the commit's ordinary event.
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
		g.EachOffset(func(_ string, _ int32, o state.Offset) { // check all partitions: an auto-commit also covers partitions whose records were polled but not processed
			if m.mayBePlain(e, o) && o.Committed.After(lastPlain) {
				lastPlain = o.Committed
			}
		})
	}
	refused.Begin(r.TransactionalID, r.At, lastPlain)
	m.writeRefused(e, refused, out)
	return Done{}
}

// EndRefusals deletes a group's record of refused commits, for the command "kcoord groups cure". It does so only if the record
// still counts exactly Refusals refusals. The response is a bool that reports whether the count matched.
type EndRefusals struct {
	Group    string
	Refusals int64
	By       history.Actor
	// IsUnmoved is true if "kcoord groups cure" changes no offset, which is the usual case. Without a change of offsets, the
	// history would not show the command, so EndRefusals writes an event itself.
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
	if !e.hasRefused() || e.exists() && m.heldBy(e) != nil { // keep the record of refused commits while the group exists and kcoord withholds its offsets
		return Done{}
	}
	end := time.UnixMilli(e.readRefused().At).Add(m.cfg.Retention)
	if e.own.Move() == nil && !end.After(m.now) && m.until(end, m.cfg.Retention) <= 0 {
		e.dropRefused(out)
		m.checked.Forget(e.id)
	}
	return Done{}
}
