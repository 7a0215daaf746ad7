package restore

import (
	"maps"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/internal/model/history"
)

// Evidence lists the kinds of stored events that Judge needs.
var Evidence = append([]history.Kind{history.Committed, history.Taken, history.GivenBack, history.Restored, history.Gap}, Changes...)

// LogStarts returns the first position in each partition of the given topics. It leaves out the partitions whose first position
// is unknown.
type LogStarts func(topics []string) map[Partition]history.Position

// Judge decides for each commit among the events whether it was ordinary work or, for example, a reset. It sets the commit's
// Kind, Verdict, Doubt and Standing. It omits the commits that the undo command would never offer to reverse. The argument
// current is a sample of the group's offsets now. Judge calls the function starts at most once. The result has the order of the
// log.
func Judge(events []history.Event, current history.Event, starts LogStarts) (judged []history.Event) {
	events = history.InOrder(applyDismissals(events))
	moves, tracks := make([][]move, len(events)), make(map[Partition]track, len(current.Changes))
	for i := range events {
		if e := &events[i]; e.Kind != history.Progress {
			moves[i] = make([]move, len(e.Changes))
			for j, c := range e.Changes {
				moves[i][j] = move{Change: &e.Changes[j], event: e}
				if !history.KeepsOffset(c) {
					tracks[partitionOf(c)] = append(tracks[partitionOf(c)], &moves[i][j])
				}
			}
		}
	}
	now, consumers := make(map[Partition]*history.Position, len(current.Changes)), map[client]bool{}
	for i, c := range current.Changes {
		now[partitionOf(c)] = &current.Changes[i].After
	}
	for p, t := range tracks {
		t.link(now[p])
		t.findOutsiders()
		t.findConsumers(consumers)
	}
	isConsumer := func(m *move) bool {
		if m.toolRun != nil {
			return m.toolRun.isConsumer()
		}
		return m.event.IsCommit && !m.isWhileEmpty && consumers[clientOf(m.event)]
	}
	for _, t := range tracks {
		t.countToolRuns(consumers)
		t.findWhileEmpty(isConsumer)
		t.measure(isConsumer)
	}
	findDeleted(tracks, starts)
	addStarts(tracks, events)

	judged = slices.Grow(judged, len(events))
	for i, e := range events {
		switch ms := review(moves[i]); {
		case e.Kind == history.OffsetsExpired: // an expiry is routine, so an operator who asks for an undo may mean an earlier accident
			e.Doubt = history.Likely
		case e.IsCommit && ms.any(func(m *move) bool { return !history.KeepsOffset(*m.Change) }):
			e = ms.ofCommit(e, ms.any(isConsumer))
			if e.Kind == history.Rewind {
				e = ms.excuseRetry(e, current.At)
			}
		case e.IsCommit && e.Source != history.Coordinated && !e.Sender().HasToolID():
			e.Standing, e.Verdict = history.Suspicion, history.MayBeOwnEdit
		}
		if e.Verdict != history.NoVerdict {
			e.Detail = e.Verdict.Sentence()
		}
		if e.Kind != history.Committed {
			judged = append(judged, e)
		}
	}
	return judged
}

// applyDismissals removes the events of the kind Dismissal, and sets IsDismissed in the events that they name.
func applyDismissals(events []history.Event) []history.Event {
	isDismissed := map[history.EventID]bool{}
	for i := range events {
		for _, id := range events[i].Dismisses {
			isDismissed[id] = true
		}
	}
	if len(isDismissed) == 0 {
		return events
	}
	events = slices.DeleteFunc(slices.Clone(events), func(e history.Event) bool { return e.Kind == history.Dismissal })
	for i := range events {
		events[i].IsDismissed = isDismissed[events[i].ID()]
	}
	return events
}

// findDeleted sets crossesStart for each change that moves an offset from below the current log start offset to above it.
// auto.offset.reset causes such changes.
func findDeleted(tracks map[Partition]track, starts LogStarts) {
	topics := map[string]bool{}
	for p, t := range tracks {
		if slices.ContainsFunc(t, (*move).mayBePastDeleted) {
			topics[p.Topic] = true
		}
	}
	if len(topics) == 0 {
		return
	}
	for p, start := range starts(slices.Sorted(maps.Keys(topics))) {
		for _, m := range tracks[p] {
			m.crossesStart = m.isForward() && m.Before.Offset < start.Offset && start.Offset < m.After.Offset &&
				!IsOtherTopic(m.Before.TopicID, start.TopicID)
		}
	}
}

// addStarts goes through the log start offsets that are stored in the events. For each start offset, it finds the change that
// moved the group's offset past it, and sets that change's fields start and crossesStart.
func addStarts(tracks map[Partition]track, events []history.Event) {
	for _, e := range events {
		for _, s := range e.Starts {
			for _, m := range tracks[Partition{Topic: s.Topic, Number: s.Partition}] {
				if m.event.At.Equal(s.Commit) && m.Before.Offset < s.Offset && s.Offset <= m.After.Offset {
					m.start, m.crossesStart = &s, true
				}
			}
		}
	}
}

// IsPurged reports whether a topic is one of those in which Kafka Streams deletes the records that it has read.
func IsPurged(topic string) bool {
	return history.IsStreamsTopic(topic) && !strings.HasSuffix(topic, "-changelog")
}

// IsOtherTopic reports whether two topic ids are known, and differ.
func IsOtherTopic(a, b [16]byte) bool { return IdentityOf(a, b) == OtherTopic }

// review holds the changes of all partitions in one commit, and judges them together. If the commit is ordinary work, its methods
// give the event the kind Committed.
type review []move

func (v review) any(is func(*move) bool) bool {
	for i := range v {
		if is(&v[i]) {
			return true
		}
	}
	return false
}

func (v review) changes(isWanted func(*move) bool) (all []history.Change) {
	for i := range v {
		if isWanted(&v[i]) {
			all = append(all, *v[i].Change)
		}
	}
	return all
}

// ofCommit decides what a commit that moved an offset really was, for example a reset. It returns e with that decision.
func (v review) ofCommit(e history.Event, isConsumer bool) history.Event {
	switch {
	case v.any(func(m *move) bool { return m.isWhileEmpty }):
		e.Kind = history.Reset
		if !e.Sender().HasToolID() && v.any(func(m *move) bool { return m.isSecondTry }) { // this reset directly follows another one, so it is unclear whether an undo should reverse one or both
			e.Doubt = history.Likely
		}
		return e
	case v.any(func(m *move) bool { return m.replacesMembers }) && !v.any((*move).isBack):
		e.Doubt, e.Standing, e.Verdict = history.Possible, history.Suspicion, history.MayBeAssigned
		return e
	case isConsumer:
		e = v.ofConsumer(e)
	case e.Sender().HasToolID():
		e = v.ofTool(e)
	default:
		e = v.ofVisitor(e)
	}
	e.Standing = v.standing(&e)
	if e.Standing != history.Fact && e.Source == history.BrokerPoll {
		e.Doubt, e.Verdict = history.Possible, history.BetweenPolls
	}
	return e
}

// standing decides how certain it is that a commit was unusual, for example a reset. The result is Fact, Suspicion, or Ordinary
// for a consumer's normal work. Set the event's final Kind first.
func (v review) standing(e *history.Event) history.Standing {
	isSameConnection := e.Source == history.Coordinated && !v.any(func(m *move) bool { return m.Committer != history.SameCommitter })
	hasEpochs := !e.Sender().HasToolID() && v.any(func(m *move) bool { return m.After.LeaderEpoch >= 0 })
	switch {
	case v.any((*move).isBack), e.Verdict == history.PastDeleted, e.Kind == history.Reset && e.Verdict == history.NoVerdict && !e.IsTransactional():
		return history.Fact
	case e.Verdict == history.MayBeDeleted, e.Source == history.BrokerPoll && e.Kind == history.Jump && v.any((*move).dropsEpoch):
		return history.Suspicion
	case e.Sender().IsMember() && !e.Sender().HasToolID(), v[0].event.IsTransactional(), isSameConnection, hasEpochs:
		return history.Ordinary
	}
	return history.Suspicion
}

// ofTool judges a commit whose client id is that of an admin tool. Such a commit need not be a reset, because MirrorMaker and
// other applications use such ids too.
func (v review) ofTool(e history.Event) history.Event {
	e.Kind = history.Reset
	switch {
	case v.any((*move).isBack):
	case v.any(func(m *move) bool { return m.toolRun != nil && !m.toolRun.isShort() }):
		e.Doubt, e.Verdict = history.Likely, history.MayBeWork
	case e.Sender().IsMember(), v.any(func(m *move) bool { return m.isKeptByTool }):
		e.Verdict = history.MayBeWork
	}
	return e
}

// ofVisitor judges a commit from a client that is recognized neither as an admin tool nor as one of the group's consumers.
func (v review) ofVisitor(e history.Event) history.Event {
	isFar := v.any(func(m *move) bool { return m.isForward() && !m.isRereading && m.step()/2 > m.expected })
	switch {
	case v.any((*move).isFarBack):
		e.Kind = history.Reset
	case v.any((*move).isBack) && e.Sender().IsMember():
		e.Kind, e.Doubt = history.Rewind, history.Likely
	case v.any((*move).isBack):
		e.Kind, e.Doubt = history.Reset, history.Likely
	case v.any((*move).isPastDeleted):
		e = v.pastDeleted(e)
	case !v.any((*move).isForward):
		e.Kind = history.Committed
	case isFar:
		e.Kind, e.Doubt, e.Verdict = history.SingleCommit, history.Likely, history.CameOnce
	case e.Kind != history.Reset && v.any((*move).resumesAfterTool):
		e.Kind = history.Committed
	default:
		e.Kind, e.Doubt, e.Verdict = history.SingleCommit, history.Possible, history.CameOnce
	}
	return e
}

// ofConsumer judges a commit from a client that counts as one of the group's consumers. The commit may still come from a tool
// that uses the same client id.
func (v review) ofConsumer(e history.Event) history.Event {
	switch {
	case v.any((*move).isBack):
		e.Kind = history.Rewind
		isFar, wentOn := v.any((*move).isFarBack), v.any(func(m *move) bool { return m.wentOn })
		if !isFar || wentOn { // the rewind may be normal: a job goes back when it restarts from its checkpoint
			e.Doubt = history.Likely
		}
		// A tool may have sent this commit with the consumer's client id. The commit is then a reset, so the event also keeps the
		// partitions whose offsets moved forward.
		mayBeTool := !wentOn && (isFar || v.any(func(m *move) bool { return m.Committer != history.SameCommitter }))
		e.Changes = v.changes(func(m *move) bool { return m.isBack() || m.isJump || m.isPastDeleted() || (mayBeTool && m.isForward()) })
	case v.any((*move).hasPassedLost), v.any((*move).isPastDeleted) && !v.any(func(m *move) bool { return m.isJump && !m.crossesStart }):
		e = v.pastDeleted(e)
		e.Changes = v.changes(func(m *move) bool { return m.crossesStart || m.isLone || m.isJump })
		if v.any(func(m *move) bool { return m.isLone && !m.crossesStart }) { // this advance may come from a tool, or from a consumer that has read a backlog
			e.Doubt = max(e.Doubt, history.Likely)
		}
	case v.any(func(m *move) bool { return m.isJump }):
		e.Kind, e.Doubt, e.Verdict = history.Jump, history.Likely, history.MuchFurther
		if v.isRunningMember() || !v.any(func(m *move) bool { return m.isJump && !m.isMinor && !m.isRereading }) {
			e.Doubt = history.Possible
		}
		e.Changes = v.changes((*move).isForward) // one partition has jumped, so a smaller advance in another may be a skip too, although it looks like progress
	case v.any(func(m *move) bool { return m.isLone }):
		e.Kind, e.Doubt, e.Verdict = history.SingleCommit, history.Possible, history.CameOnce
	case v.any(func(m *move) bool { return m.isOtherSender }):
		e.Kind, e.Doubt, e.Verdict = history.SingleCommit, history.Possible, history.SmallStep
	default:
		e.Kind = history.Committed
	}
	return e
}

func (v review) isRunningMember() bool {
	return v[0].event.Sender().IsMember() && v.any(func(m *move) bool { return m.wentOn || m.Committer == history.SameCommitter })
}

// pastDeleted marks an event as a jump over deleted records. It adds a doubt if the consumer may have read the records before
// their deletion.
func (v review) pastDeleted(e history.Event) history.Event {
	e.Kind = history.Jump
	switch {
	case v.any((*move).hasPassedLost):
		e.Verdict = history.PastDeleted
		for _, m := range v {
			if m.start != nil {
				e.Starts = append(e.Starts, *m.start)
			}
		}
	case v.any(func(m *move) bool { return m.crossesStart && m.isLarge() }):
		e.Doubt, e.Verdict = history.Likely, history.MayBeDeleted
	default:
		e.Doubt, e.Verdict = history.Possible, history.MayBeDeleted
	}
	return e
}

// resumesAfterTool reports whether a change of an offset looks like a consumer's first commit after a reset or an undo.
func (m *move) resumesAfterTool() bool {
	return m.followsTool && (m.event.Sender().IsMember() || (m.step()/2 <= m.expected && !m.dropsEpoch()))
}

// isFarBack reports whether an offset goes back several times as far as an ordinary commit advances it. This excludes two cases
// in which consumers go back by themselves. A late commit after a rebalance goes back only a little. And a job that keeps its
// offsets elsewhere may overwrite a reset, so a change directly after a reset never counts.
func (m *move) isFarBack() bool {
	return m.isBack() && !m.followsReset && m.step()/history.JumpFactor >= m.usual
}
