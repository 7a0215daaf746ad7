package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// Sender identifies the client of a connection for the history. A Sender never changes, so all requests of the connection can
// share it.
type Sender struct {
	history.Actor
	Connection uint64 // the number of the client's connection, or 0
	committer  history.Committer
}

// NewSender returns the Sender for a client. The argument connection is the number of the client's connection.
func NewSender(by history.Actor, connection uint64) *Sender {
	return &Sender{by, connection &^ history.HasFetched, history.NewCommitter(&by, connection)}
}

// IsTool reports whether the sender has the client id of an admin tool.
func (s *Sender) IsTool() bool { return s.HasToolID() }

var unknownSender = NewSender(history.Actor{}, 0)

// splitSender splits a CommitBy into its Commit and its Sender, so that the other methods of Machine need not handle CommitBy. It
// returns any other request unchanged, with unknownSender.
func splitSender(req Request) (Request, *Sender) {
	if r, is := req.(*CommitBy); is {
		return r.Commit, r.Sender
	}
	return req, unknownSender
}

// txnSender is the sender of a producer's latest pending offsets.
type txnSender struct {
	history.Actor
	group string
}

// follow updates the history.Habit in each record of a commit, which tracks how the partition is usually committed. It returns
// the reasons why the commit needs a history event, or 0 for an ordinary commit.
func (h *recorder) follow(e *entry, c history.Commit, recs []state.Record) (causes history.Cause) {
	g := h.m.hard.Group(e.id)
	c.At = h.m.now
	lacksSender := false // the commit repeats an offset from before the shard opened, whose committer is unknown
	for i := range recs {
		o, last := &recs[i].Offset, committedOffset(g, &recs[i])
		c.HasClientTime = !o.Committed.Equal(h.m.now)
		c.Edit = history.EditOf(last.LeaderEpoch, o.LeaderEpoch, last.Metadata, o.Metadata)
		var cause history.Cause
		o.Habit, cause = last.Habit.Follow(&c, last.Offset, o.Offset, last.Committed)
		causes |= cause
		lacksSender = lacksSender || !o.Habit.HasCommitter() && last.At < h.openedAt && !c.HadMembers
	}
	if causes == 0 && !lacksSender {
		return 0
	}
	isOrdinary := c.MayBeOrdinary(causes) && h.isOrdinary(e, &c, recs)
	e.committer = c.By
	if isOrdinary {
		h.presumeSender(g, c.By, recs)
		return 0
	}
	for i := 0; causes != 0 && i < len(recs); i++ {
		recs[i].Offset.Habit.Note(causes)
	}
	return causes
}

// committedOffset returns the offset that a record replaces. g may be nil.
func committedOffset(g *state.Group, r *state.Record) state.Offset {
	if g != nil {
		if o, has := g.Offset(r.Topic, r.Partition); has {
			return o
		}
	}
	return state.Offset{Offset: history.None}
}

// rememberCommit writes a history event if a commit is unusual, for example because it moves an offset back or seems to come from
// a tool. An ordinary commit gets an event only if restore.Judge needs it to judge an earlier commit.
func (h *recorder) rememberCommit(e *entry, r Commit, out *output) {
	c := history.Commit{By: h.sender.committer}
	if r.Generation >= 0 {
		c.By = c.By.AsMember(r.MemberID)
	} else {
		c.HadMembers = e.members != nil && e.members.ProtocolType() != ""
	}
	causes := h.follow(e, c, out.Records)
	if causes == 0 {
		return
	}
	ev := history.Event{By: withMember(h.sender.Actor, r.MemberID, r.Generation), Changes: changesOf(h.m.hard.Group(e.id), out.Records)}
	if causes == history.GoesBack {
		ev.Changes = slices.DeleteFunc(ev.Changes, isForward)
	}
	if causes&history.LooksLikeTool != 0 {
		ev.Kind = history.Reset
	}
	h.writeCommit(e.id, ev, out)
}

// writeCommit writes the history event of a commit, unless the event has no changes. It sets the event's kind, unless the caller
// has set it to Reset.
func (h *recorder) writeCommit(id string, ev history.Event, out *output) {
	if ev.Kind != history.Reset { // omit partitions whose offset stays the same: applications often commit just to change the metadata
		ev.Changes = slices.DeleteFunc(ev.Changes, history.KeepsOffset)
	}
	add := h.journal.Add
	switch {
	case len(ev.Changes) == 0:
		return
	case ev.Kind == history.Reset:
	case slices.ContainsFunc(ev.Changes, func(c history.Change) bool { return !isForward(c) }):
		ev.Kind, add = history.Rewind, h.journal.Repeat
	default:
		ev.Kind = history.Committed
		if g := h.m.hard.Group(id); ev.Detail == "" && (g == nil || g.Offsets() == 0) {
			ev.Detail = history.FirstCommit.Phrase()
		}
	}
	ev.IsCommit = true
	h.writeEvent(id, ev, add, out)
}

func isForward(c history.Change) bool { return c.After.Offset > c.Before.Offset }

// rememberTxnCommit writes a history event if a transactional commit was refused. Otherwise it stores the commit's sender for
// rememberMarker.
func (h *recorder) rememberTxnCommit(r TxnCommit, code int16, legacy LegacyCommit, out *output) {
	if !h.m.cfg.History {
		return
	}
	by := withMember(r.By, r.MemberID, r.Generation)
	by.TransactionalID = r.TransactionalID
	if code == none {
		h.txnSenders[r.ProducerID] = txnSender{by, r.Group}
		return
	}
	ev := history.Event{Kind: history.CommitRefused, By: by, Detail: kerr.TypedErrorForCode(code).Message}
	switch h.m.causeOf(r.Group, legacy) {
	case membercheck.NotCured:
		ev.Detail += ": it could skip refused records"
	case membercheck.NoMember:
		ev.Detail += ": transaction.offset.commit.legacy requires a member"
	}
	ev.Successor = h.successor(r)
	h.writeEvent(r.Group, ev, h.journal.Repeat, out)
}

// successor returns the member that has taken over a partition from the sender of the commit r, if that sender is no longer a
// member. The result is zero if no member owns any partition of r, as during a rebalance.
func (h *recorder) successor(r TxnCommit) history.Actor {
	e := h.m.dir.Find(r.Group)
	if r.MemberID == "" || e.members == nil || e.members.Empty() {
		return history.Actor{}
	}
	refused := map[entity.TopicPartition]bool{}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			refused[entity.PartitionOf(t.Topic, p.Partition)] = true
		}
	}
	observed := e.members.Observe()
	if slices.ContainsFunc(observed.Members, func(mb kmsg.DescribeGroupsResponseGroupMember) bool { return mb.MemberID == r.MemberID }) {
		return history.Actor{}
	}
	for _, mb := range observed.Members {
		var assigned kmsg.ConsumerMemberAssignment
		if assigned.ReadFrom(mb.MemberAssignment) != nil {
			continue
		}
		for _, t := range assigned.Topics {
			if slices.ContainsFunc(t.Partitions, func(p int32) bool { return refused[entity.PartitionOf(t.Topic, p)] }) {
				return withMember(history.Actor{ClientID: mb.ClientID, Host: mb.ClientHost}, mb.MemberID, observed.Generation)
			}
		}
	}
	return history.Actor{}
}

// followTxnCommit is like follow, for a transactional commit. It stores the updated history.Habit only in the pending offsets. So
// if the transaction aborts, the committed offsets keep their previous Habit.
func (h *recorder) followTxnCommit(e *entry, r TxnCommit, recs []state.Record) {
	if !h.m.cfg.History {
		return
	}
	c := history.Commit{By: history.NewCommitter(&r.By, uint64(r.ProducerID)), IsPending: true}
	if r.Generation >= 0 {
		c.By = c.By.AsMember(r.MemberID)
	}
	h.follow(e, c, recs)
}

// rememberMarker writes history events when a transaction commits. A group gets an event if the transaction moves one of its
// offsets back, or if history.Habit.IsUnusual is true for one of the new offsets.
func (h *recorder) rememberMarker(r Marker, out *output) {
	defer delete(h.txnSenders, r.Producer)
	if !h.m.cfg.History || !r.Commit {
		return
	}
	isUnusual := func(g *state.Group, rec state.Record) bool { return rec.Offset.Habit.IsUnusual() || g.GoesBack(&rec) }
	for _, recs := range h.m.hard.Outcome(r.Producer, isUnusual) {
		id := recs[0].Group
		ev := history.Event{By: h.senderOf(r, id), Changes: changesOf(h.m.hard.Group(id), recs)}
		if ev.By.TransactionalID == "" {
			ev.Detail = history.TransactionDetail(r.Producer)
		}
		h.writeCommit(id, ev, out)
	}
}

// senderOf returns the sender of a transaction's offsets in a group. If the shard was opened during the transaction, only the
// transactional id is known.
func (h *recorder) senderOf(r Marker, id string) history.Actor {
	sender := h.txnSenders[r.Producer]
	if id != sender.group {
		sender.MemberID, sender.Generation = "", 0
	}
	sender.TransactionalID = cmp.Or(sender.TransactionalID, r.TransactionalID)
	return sender.Actor
}
