package watcher

import (
	"cmp"
	"slices"
	"time"

	kgroup "github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/history"
)

// step is one change of a watched group. It is either an offset commit, or a set of deletions and membership changes. Deletions
// and membership changes take effect as they are added to the step. Committed offsets take effect only in apply, which also
// prepares the history events.
type step struct {
	g  *group
	at millis
	// previous is the time of the group's change before this one.
	previous millis
	topics   *kgroup.Catalog
	authors  *authors // may be nil
	// isRecent means that the group has only just changed at the broker. So the topic ids that the brokers report now also apply
	// to the changed offsets.
	isRecent bool
	// isQuiet means that the watcher updates its copy of the group, but emits no events, for example because the history already
	// has them.
	isQuiet bool
	// mayLackPast means that earlier records of the group may be missing. So an offset that the watcher sees for the first time
	// may have existed before.
	mayLackPast bool
	// mayBeMember means that the group has no members now, but had some at the previous poll. So a member may have sent the
	// commit.
	mayBeMember bool

	entries            []entry // the committed offsets
	producer           int64
	isPending, isOfTxn bool  // isPending: the entries are added to an open transaction; isOfTxn: their transaction commits
	note               *note // the request that has written the records, or nil
	deleted            []history.Change
	formerIDs          map[string][16]byte // see replaceID
	turnover

	// These are the results of apply.
	events      []draft
	hasReplaced bool // a committed offset has replaced one that the watcher already knew
}

// draft is a history event that is not stored yet. When the drafts are flushed, session.explain adds the event's author, and the
// cause of a deletion.
type draft struct {
	history.Event
	g    *group
	note *note // may be nil
	// idleSince is set for an event that deletes offsets. It is the time at which their retention period began at the broker.
	idleSince millis
}

// emit appends an event to s.events, and returns a pointer through which the caller can complete it. If isQuiet is set, emit
// discards the event and returns a dummy, so that callers need no nil check.
func (s *step) emit(e history.Event) *draft {
	if s.isQuiet {
		return new(draft)
	}
	e.At, e.Source = s.at.time(), history.BrokerLog
	if s.g.partition == polled {
		e.Source = history.BrokerPoll
	}
	s.events = append(s.events, draft{Event: e, g: s.g, note: s.note})
	return &s.events[len(s.events)-1]
}

// remove deletes an offset.
func (s *step) remove(topic string, partition int32) {
	if _, o := s.g.find(topic, partition); o != nil && o.isDoubted {
		s.g.lostUntil = s.at
	}
	if c, had := s.g.remove(topic, partition); had {
		if s.at < s.g.identifiedAt { // the id was looked up after this deletion, so it may belong to a recreated topic
			c.Before.TopicID = [16]byte{}
		}
		s.deleted = append(s.deleted, c)
	}
}

// apply commits the offsets in s.entries to the group, or adds them to their open transaction. It also adds the resulting history
// events to s.events.
func (s *step) apply() {
	g := s.g
	g.latest, g.isDirty = s.at, true
	if len(s.entries) > 0 && !s.isOfTxn {
		s.note = s.authors.take(g.id, s.at, s.entries)
	}
	if s.isPending {
		s.addPending()
		return
	}
	if s.isRebalance(g) {
		g.rebalanced = s.at
		knowsFormerGeneration := s.before.kind != noKind && s.before.generation != unknownGeneration
		if knowsFormerGeneration || g.partition == polled || !s.mayLackPast {
			s.emit(s.event(g)).note = nil
		}
	}
	if len(s.entries) > 0 {
		s.commit()
	}
	endsGroup := s.isChanged && s.before.kind != noKind && !g.exists()
	if len(s.deleted) > 0 || endsGroup {
		s.deletion()
	}
}

func (s *step) addPending() {
	g := s.g
	i := slices.IndexFunc(g.pending, func(p pendingOffsets) bool { return p.producer == s.producer })
	if i < 0 {
		i, g.pending = len(g.pending), append(g.pending, pendingOffsets{producer: s.producer})
	}
	p := &g.pending[i]
	p.entries, p.note = append(p.entries, s.entries...), s.note
	slices.Reverse(p.entries) // newest first, so that CompactFunc keeps the latest entry of each partition
	slices.SortStableFunc(p.entries, compareEntries)
	p.entries = slices.CompactFunc(p.entries, func(a, b entry) bool { return compareEntries(a, b) == 0 })
}

func compareEntries(a, b entry) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

// deletion emits the event for deleted offsets or a deleted group. session.explain decides the final kind of the event.
func (s *step) deletion() {
	g, before := s.g, s.g.membership
	if s.isChanged {
		before = s.before
	}
	e := history.Event{Kind: history.OffsetsDeleted, Changes: merged(s.deleted)}
	if !g.exists() {
		e.Kind = history.GroupDeleted
	}
	s.note = s.authors.take(g.id, s.at, nil)
	d := s.emit(e)
	for _, c := range e.Changes {
		d.idleSince = max(d.idleSince, millis(c.Before.Committed.UnixMilli()))
	}
	if before.kind == classicKind && before.protocolType != "" && len(g.members) == 0 {
		d.idleSince = before.rebalanced
	}
}

// commit applies the entries. One record batch of the broker can mix the commits of several members, so commit groups the entries
// by the member that reads their partition.
func (s *step) commit() {
	g, entries := s.g, s.entries
	for i := range entries {
		if _, o := g.find(entries[i].topic, entries[i].partition); o == nil {
			room := slices.IndexFunc(entries[i:], func(e entry) bool { return e.topic != entries[i].topic })
			if room < 0 {
				room = len(entries) - i
			}
			g.add(entries[i].topic, entries[i].partition, room-1)
			g.isStale = true
		}
	}
	s.addTopicIDs()
	if len(g.members) == 0 && !s.mayBeMember {
		s.commitOutside(entries)
		return
	}
	if g.isStale && !s.mayBeMember {
		g.findReaders(s.topics)
	}
	readerOf := func(e *entry) *member {
		_, o := g.find(e.topic, e.partition)
		return cmp.Or(o.reader, anyMember)
	}
	for len(entries) > 0 {
		m, n := readerOf(&entries[0]), 1
		for n < len(entries) && readerOf(&entries[n]) == m {
			n++
		}
		s.follow(entries[:n], history.Commit{By: m.committer}, m.actor(g.generation), 0)
		entries = entries[n:]
	}
}

// addTopicIDs copies topic ids between the entries and the group, to whichever side lacks them. See also session.identifyTopics.
func (s *step) addTopicIDs() {
	for i := range s.entries {
		e := &s.entries[i]
		n, _ := s.g.searchTopic(e.topic)
		if t := &s.g.topics[n]; t.id != e.topicID {
			e.topicID, t.id = cmp.Or(e.topicID, t.id), cmp.Or(t.id, e.topicID)
		}
	}
}

// The log does not say who sent a commit. So commits to a group without members get one of these made-up client ids. Consumers
// commit the leader epoch of their records, and most tools do not. So a change from one id to another suggests a new client.
const withEpochs, withoutEpochs, inTransaction = "with leader epochs", "without leader epochs", "in a transaction"

// commitOutside applies a commit to a group without members.
func (s *step) commitOutside(entries []entry) {
	by, streak := history.Actor{ClientID: withoutEpochs}, s.streak(entries)
	connection := uint64(streak)
	switch {
	case s.isOfTxn:
		by.ClientID, connection = inTransaction, uint64(s.producer)
	case s.note != nil:
		by, connection = s.note.By, s.note.Connection
		by.MemberID = ""
	case slices.ContainsFunc(entries, func(e entry) bool { return e.leaderEpoch >= 0 }):
		by.ClientID = withEpochs
	}
	s.follow(entries, history.Commit{By: history.NewCommitter(&by, connection), HadMembers: s.g.protocolType != ""}, by, streak)
}

// maxPause is the longest time between two commits of a running consumer. It is Flink's default timeout for a checkpoint.
const maxPause = 10 * time.Minute

// streak returns the number of a commit's streak, which is a series of commits that look like the work of one running consumer. A
// rewind, a jump, a long pause or the erasure of metadata begins a new streak. history.Habit needs a connection id to tell the
// senders of commits apart. The log does not show connections, so the streak's number serves as that id.
func (s *step) streak(entries []entry) (streak uint8) {
	for i := range entries {
		_, o := s.g.find(entries[i].topic, entries[i].partition)
		step := entries[i].offset.offset - o.offset
		onlyErases := step == 0 && o.editTo(&entries[i].offset) == history.ErasesMetadata
		movesAfterPause := step != 0 && s.at.since(o.committed) > maxPause
		if step < 0 || o.habit.IsJump(step) || movesAfterPause || onlyErases {
			s.g.streaks++
			return s.g.streaks
		}
		if i == 0 {
			streak = o.streak
		}
	}
	return streak
}

func (o *offset) editTo(next *offset) history.Edit {
	return history.EditOf(o.leaderEpoch, next.leaderEpoch, o.metadata, next.metadata)
}

// replaceID sets the id of a topic. It returns the id that the topic had before s began to change the group.
func (s *step) replaceID(t *topicOffsets, id [16]byte) [16]byte {
	former, isReplaced := s.formerIDs[t.name]
	if !isReplaced {
		former = t.id
	}
	if former != id && former != [16]byte{} {
		if s.formerIDs == nil {
			s.formerIDs = map[string][16]byte{}
		}
		s.formerIDs[t.name] = former
	}
	t.id = id
	return former
}

// follow applies the offsets that one client has committed. It emits an event if the commit differs from the way in which these
// partitions are usually committed.
func (s *step) follow(entries []entry, c history.Commit, presumed history.Actor, streak uint8) {
	c.At, c.IsPending = s.at.time(), s.isOfTxn
	isPlan := s.note != nil && s.note.IsPlan
	isExact := s.g.partition != polled // the difference between two polls may combine the commits of several senders
	var causes history.Cause
	for i := range entries { // the loop swaps the offsets, so afterwards each entry holds the offset from before the commit
		e := &entries[i]
		t, o := s.g.find(e.topic, e.partition)
		next := e.offset
		next.reader, next.streak = o.reader, streak
		isNew := o.at < 0 && o.offset == history.None
		c.HasClientTime = !s.isOfTxn && s.at.since(e.committed).Abs() > time.Minute
		c.Edit = o.editTo(&next)
		habit, cause := o.habit.Follow(&c, o.offset, next.offset, o.committed.time())
		switch {
		case isPlan:
			next.habit = history.Habit{}
		case s.isQuiet, isNew && s.mayLackPast:
			*o = next // adopt the offset without an event, and without updating the partition's usual commit pattern (habit)
		case o.isDoubted: // records were lost, so this change of the offset may be the sum of many commits
			s.g.lostUntil, isExact = s.at, false
			causes |= cause & (history.GoesBack | history.LooksLikeTool)
		default:
			next.habit, causes, s.hasReplaced = habit, causes|cause, s.hasReplaced || !isNew
		}
		e.offset, *o = *o, next
		e.topicID = s.replaceID(t, e.topicID)
	}
	if causes == 0 && !isPlan {
		return
	}
	e := history.Event{Kind: history.Committed, IsCommit: true, Presumed: presumed, Changes: s.changes(entries, causes)}
	isReset := isPlan || causes&history.LooksLikeTool != 0
	if !isReset { // a change of metadata alone gets no event, because applications do that routinely
		e.Changes = slices.DeleteFunc(e.Changes, history.KeepsOffset)
	}
	switch {
	case len(e.Changes) == 0:
		return
	case isReset:
		e.Kind = history.Reset
	case slices.ContainsFunc(e.Changes, func(c history.Change) bool { return c.After.Offset < c.Before.Offset }):
		e.Kind = history.Rewind
	}
	if s.isOfTxn {
		e.Detail = history.TransactionDetail(s.producer)
	}
	if d := s.emit(e); !isExact && !isPlan {
		d.note = nil
	}
}

// changes returns the offset changes for the event of a commit. Call it after the commit was applied, when the entries hold the
// offsets from before the commit.
func (s *step) changes(entries []entry, causes history.Cause) []history.Change {
	all := make([]history.Change, 0, len(entries))
	for i := range entries {
		before := &entries[i]
		t, o := s.g.find(before.topic, before.partition)
		o.habit.Note(causes)
		if causes != history.GoesBack || o.offset < before.offset.offset {
			all = append(all, history.Change{
				Topic: t.name, Partition: o.partition, Before: before.position(before.topicID), After: o.position(t.id), Context: before.habit.Context(o.habit),
			})
		}
	}
	return merged(all)
}

func compareChanges(a, b history.Change) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// merged sorts changes, keeps the first one of each partition, and removes those that change nothing.
func merged(all []history.Change) []history.Change {
	slices.SortStableFunc(all, compareChanges)
	all = slices.CompactFunc(all, func(a, b history.Change) bool { return compareChanges(a, b) == 0 })
	return slices.DeleteFunc(all, func(c history.Change) bool { return c.Before.IsSame(c.After) })
}
