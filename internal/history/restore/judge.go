package restore

import (
	"maps"
	"slices"

	"github.com/kcoord/kcoord/internal/history"
)

// Evidence are the kinds of stored events that Judge needs.
var Evidence = append([]history.Kind{history.Committed, history.Taken, history.GivenBack, history.Restored, history.Gap}, Changes...)

// The details of the events that Judge has found.
const (
	cameOnce     = "the client came only once"
	maybeTool    = "probably a tool, because the group had no members"
	mayBeWork    = "an application may commit with this client id"
	pastDeleted  = "the broker had deleted the next records"
	mayBeDeleted = "the broker may have deleted the next records"
	muchFurther  = "much further than usual"
	smallStep    = "a step of the usual size"
	betweenPolls = "a consumer may have read these records between two polls"
)

// LogStarts returns the first position in the partitions of some topics. It leaves out those that are unknown.
type LogStarts func(topics []string) map[Partition]history.Position

// Judge gives the commits among the events their final kinds and doubts, and removes those that are ordinary work.
// The argument current is a sample of the group's offsets now. Judge calls starts at most once.
func Judge(events []history.Event, current history.Event, starts LogStarts) (judged []history.Event) {
	moves, tracks := make([][]move, len(events)), map[Partition]track{}
	for i := range events {
		if e := &events[i]; e.Kind != history.Progress {
			moves[i] = make([]move, len(e.Changes))
			for j, c := range e.Changes {
				moves[i][j] = move{Change: &e.Changes[j], event: e}
				tracks[partitionOf(c)] = append(tracks[partitionOf(c)], &moves[i][j])
			}
		}
	}
	now, consumers := map[Partition]*history.Position{}, map[client]bool{}
	for i, c := range current.Changes {
		now[partitionOf(c)] = &current.Changes[i].After
	}
	for p, t := range tracks {
		t.link(now[p])
		t.findFresh(current.At)
		t.findOutsiders()
		t.findConsumers(consumers)
	}
	isConsumer := func(m *move) bool {
		if m.toolRun != nil {
			return m.toolRun.isConsumer()
		}
		return m.event.IsCommit && consumers[clientOf(m.event)]
	}
	for _, t := range tracks {
		t.countToolRuns(consumers)
		t.measure(isConsumer)
	}
	findDeleted(tracks, starts)

	for i, e := range events {
		switch ms := verdict(moves[i]); {
		case e.Kind == history.OffsetsExpired: // an expiry is routine, so the operator may mean an earlier accident
			e.Doubt = history.Likely
		case !e.IsCommit:
		case ms.any(isConsumer):
			e = ms.ofConsumer(e)
		case e.Sender().HasToolID():
			e = ms.ofTool(e)
		default:
			e = ms.ofVisitor(e)
		}
		if e.Source == history.BrokerPoll && e.IsCommit && e.Kind != history.Committed && !verdict(moves[i]).any((*move).isBack) {
			e.Doubt, e.Detail = history.Possible, betweenPolls
		}
		if e.Kind != history.Committed {
			judged = append(judged, e)
		}
	}
	return judged
}

// findDeleted finds the traces of auto.offset.reset.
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

// IsOtherTopic reports whether two topic ids are known, and differ.
func IsOtherTopic(a, b [16]byte) bool { return a != b && a != [16]byte{} && b != [16]byte{} }

// verdict judges the moves of one commit. Its methods return the kind Committed for ordinary work.
type verdict []move

func (v verdict) any(is func(*move) bool) bool {
	for i := range v {
		if is(&v[i]) {
			return true
		}
	}
	return false
}

func (v verdict) changes(isWanted func(*move) bool) (all []history.Change) {
	for i := range v {
		if isWanted(&v[i]) {
			all = append(all, *v[i].Change)
		}
	}
	return all
}

func (v verdict) ofTool(e history.Event) history.Event {
	e.Kind = history.Reset
	if !v.any((*move).isBack) && v.any(func(m *move) bool { return !m.toolRun.isShort() }) {
		e.Doubt, e.Detail = history.Likely, mayBeWork
	}
	return e
}

// ofVisitor judges a client with an unknown id that has never gone on.
func (v verdict) ofVisitor(e history.Event) history.Event {
	isOutsider := v.any(func(m *move) bool { return m.isOutsider && m.followsMember })
	isFar := v.any(func(m *move) bool { return m.isBack() || m.isForward() && !m.isRereading && m.step()/2 > m.expected })
	onlyCreates := !v.any(func(m *move) bool { return !m.isFirst() })
	// The broker's log has no client ids. But a commit that looks like the reset before it is probably another one.
	isSameTool := func(m *move) bool {
		return m.followsTool && m.followsMember && m.Committer == history.NewSession && !e.Sender().IsMember()
	}
	e.Kind = history.Reset
	switch {
	case isOutsider && (isFar || onlyCreates), v.any((*move).isFarBack):
	case !isOutsider && v.any((*move).isPastDeleted):
		e = v.pastDeleted(e)
	case onlyCreates:
		e.Kind = history.Committed
	case e.Source != history.Coordinated && !e.Sender().IsMember() && (isOutsider || isFar || v.any(isSameTool)):
		e.Doubt, e.Detail = history.Likely, maybeTool
	case isOutsider, isFar:
		e.Doubt, e.Detail = history.Likely, cameOnce
	case v.any(func(m *move) bool { return m.followsTool && (e.Sender().IsMember() || m.step()/2 <= m.expected) }):
		e.Kind = history.Committed
	default:
		e.Kind, e.Doubt = history.SingleCommit, history.Possible
	}
	return e
}

func (v verdict) ofConsumer(e history.Event) history.Event {
	switch {
	case v.any((*move).isBack):
		e.Kind = history.Rewind
		isFar, wentOn := v.any((*move).isFarBack), v.any(func(m *move) bool { return m.wentOn })
		if !isFar || wentOn { // a job also goes back when it starts from its checkpoint
			e.Doubt = history.Likely
		}
		// A tool may share the consumer's client id, and move other partitions forward.
		mayBeTool := !wentOn && (isFar || v.any(func(m *move) bool { return m.Committer != history.SameCommitter }))
		e.Changes = v.changes(func(m *move) bool { return m.isBack() || m.isJump || m.isPastDeleted() || mayBeTool && m.isForward() })
	case v.any((*move).isPastDeleted) && !v.any(func(m *move) bool { return m.isJump && !m.crossesStart }):
		e = v.pastDeleted(e)
		e.Changes = v.changes(func(m *move) bool { return m.crossesStart || m.isLone })
		if v.any(func(m *move) bool { return m.isLone && !m.crossesStart }) { // a tool, or a backlog
			e.Doubt = max(e.Doubt, history.Likely)
		}
	case v.any(func(m *move) bool { return m.isJump }):
		e.Kind, e.Doubt, e.Detail = history.Jump, history.Likely, muchFurther
		if !v.any(func(m *move) bool { return m.isJump && !m.isMinor && !m.isRereading }) {
			e.Doubt = history.Possible
		}
		e.Changes = v.changes((*move).isForward) // a smaller skip cannot be told from progress
	case v.any(func(m *move) bool { return m.isLone }):
		e.Kind, e.Doubt = history.SingleCommit, history.Possible
	case v.any(func(m *move) bool { return m.isStranger }):
		e.Kind, e.Doubt, e.Detail = history.SingleCommit, history.Possible, smallStep
	default:
		e.Kind = history.Committed
	}
	return e
}

// pastDeleted makes an event a jump over deleted records. It is doubtful if the consumer may have read them before their deletion.
func (v verdict) pastDeleted(e history.Event) history.Event {
	e.Kind, e.Detail = history.Jump, pastDeleted
	isLarge := func(m *move) bool { return m.crossesStart && m.isLarge() }
	switch {
	case !v.any(isLarge):
		e.Doubt, e.Detail = history.Possible, mayBeDeleted
	case !v.any(func(m *move) bool { return isLarge(m) && m.isFresh && !m.isRereading && !m.followsReset }):
		e.Doubt = history.Likely
	}
	return e
}

// isFarBack is false for the two ways in which consumers go back by themselves. A late commit follows a rebalance, and a job
// that keeps its offsets elsewhere overwrites a reset.
func (m *move) isFarBack() bool {
	return m.isBack() && !m.followsReset && m.step()/history.JumpFactor >= m.usual
}
