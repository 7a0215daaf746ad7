package restore

import (
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	// maxPause is the longest time between two requests that still count as one change of offsets. Tools send a separate request
	// for each topic or partition, and the members of a group commit one after the other.
	maxPause = 10 * time.Second
	// maxStagger is the longest time between two forward jumps of offsets that still count as one change. It is long, because the
	// members of a group may start one after the other.
	maxStagger = 15 * time.Minute
	// maxIncident is the longest time between two changes that may belong to the same incident. Undo ignores a small single
	// commit if a more likely accident happened within maxIncident of that commit.
	maxIncident = time.Hour
	// maxOpen limits the search for the change that a request belongs to: changesIn looks at this many changes. One is not
	// enough, because the requests of several changes can be interleaved.
	maxOpen = 8
	// maxCandidates limits Result.Candidates.
	maxCandidates = 20
)

// Undo returns the positions that a group had before its latest change of offsets. The events must be the result of Judge, and
// current must have the group's present offsets.
//
// If the latest change may be a consumer's ordinary work, the operator may want to undo an earlier one. The result then has only
// Candidates.
func Undo(events []history.Event, current map[Partition]int64) Result {
	r := choose(changesIn(slices.DeleteFunc(slices.Clone(events), isBurst)), current)
	if len(r.Targets) == 0 && len(r.Candidates) == 0 && slices.ContainsFunc(events, isBurst) {
		return choose(changesIn(events), current)
	}
	return r
}

// isBurst reports whether an event is only an unusually large commit of a running member. Such an event must not hide an earlier
// accident from an undo.
func isBurst(e history.Event) bool {
	return e.Standing == history.Ordinary && e.Doubt == history.Possible && e.Verdict == history.MuchFurther && e.Sender().IsMember()
}

// choose returns the undo of one change if it is clear which change the operator wants to undo. Otherwise it returns the
// candidates. The slice all must be ordered from the newest change to the oldest.
func choose(all []*change, current map[Partition]int64) Result {
	var open []int // the indexes of the changes that still have something to undo
	for i, c := range all {
		if c.Origin() == history.NewerAtBroker { // this change only adopted the consumers' own progress from the broker
			continue
		}
		isRedo := c.Origin() == history.Undone && i > 0 // an undo is a candidate only while it is the latest change
		if !isRedo && len(c.reverse(current).Targets) > 0 {
			open = append(open, i)
		}
		hidesEarlier := c.Doubt == history.Certain && (i+1 == len(all) || !c.undoesPartOf(all[i+1]))
		if hidesEarlier || len(open) == maxCandidates {
			break
		}
	}
	open = slices.DeleteFunc(slices.Clone(open), func(i int) bool {
		return all[i].Verdict == history.SmallStep && slices.ContainsFunc(open, func(j int) bool {
			return all[j].Doubt != history.Possible && all[j].At.Sub(all[i].At).Abs() < maxIncident
		})
	})
	switch {
	case len(all) == 0:
		return Result{}
	case len(open) == 0:
		return all[0].reverse(current)
	case len(open) == 1 && all[open[0]].Doubt != history.Possible:
		return reverseOne(all, open[0], current)
	case oldestCoversAll(all, open, current):
		return reverseOne(all, open[len(open)-1], current)
	}
	return candidates(all, open)
}

// oldestCoversAll reports whether it is safe to undo the oldest of the candidate changes, whichever of them the operator had in
// mind.
//
// The oldest candidate must be history.Certain. All others must be weak suspicions (history.Possible) within maxIncident of the
// oldest. In addition, the undo must skip no record: it must neither advance nor delete an offset, and must go back at least as
// far as the undo of any other candidate.
func oldestCoversAll(all []*change, open []int, current map[Partition]int64) bool {
	oldest := all[open[len(open)-1]]
	if oldest.Doubt != history.Certain {
		return false
	}
	targets := oldest.reverse(current).Targets
	for p, t := range targets {
		if now, has := current[p]; t.Offset < 0 || (has && t.Offset > now) {
			return false
		}
	}
	for _, i := range open[:len(open)-1] {
		if all[i].Doubt != history.Possible || all[i].At.Sub(oldest.At).Abs() >= maxIncident {
			return false
		}
		for p, m := range all[i].moves {
			if t, has := targets[p]; !has || t.Offset > m.Before.Offset {
				return false
			}
		}
	}
	return true
}

// UndoAt is like Undo, but reverses the change that has an event at the given time, instead of the latest change.
func UndoAt(events []history.Event, at time.Time, current map[Partition]int64) Result {
	all := changesIn(events)
	find := func(isMeant func(time.Time) bool) (found []int) {
		for i, c := range all {
			if slices.ContainsFunc(c.times, isMeant) {
				found = append(found, i)
			}
		}
		return found
	}
	found := find(at.Equal)
	if found == nil { // try whole seconds, because the web page shows times that way
		found = find(func(t time.Time) bool { return t.Truncate(time.Second).Equal(at) })
	}
	if len(found) == 1 {
		return reverseOne(all, found[0], current)
	}
	return candidates(all, found)
}

func candidates(all []*change, chosen []int) (r Result) {
	for _, i := range slices.Backward(chosen) {
		r.Candidates = append(r.Candidates, all[i].event())
	}
	return r
}

// reverseOne returns the undo of the change all[i]. If the change just before it affected other partitions, and may be part of
// the same accident, the result names it in Nearby.
func reverseOne(all []*change, i int, current map[Partition]int64) Result {
	r := all[i].reverse(current)
	if i+1 < len(all) {
		if other := all[i+1]; other.Doubt != history.Possible && all[i].first().Sub(other.At).Abs() <= maxStagger && !other.touchesAny(all[i].moves) &&
			len(other.reverse(current).Targets) > 0 && !other.onlyCreates() {
			r.Nearby = other.event()
		}
	}
	return r
}

// change is one action of an operator or an application, which may consist of several requests. Its Event is that of the latest
// request.
type change struct {
	history.Event
	moves map[Partition]history.Change
	times []time.Time       // the times of the requests, newest first
	ids   []history.EventID // the ids of the requests' events
}

func (c *change) first() time.Time { return c.times[len(c.times)-1] }

func (c *change) event() history.Event {
	e := c.Event
	e.At, e.Changes, e.Count = c.first(), sorted(c.moves), len(c.times)
	return e
}

func (c *change) touchesAny(moves map[Partition]history.Change) bool {
	for p := range moves {
		if _, has := c.moves[p]; has {
			return true
		}
	}
	return false
}

// undoesPartOf reports whether c is an undo that covered only some partitions of an earlier change. If so, the operator's next
// undo may be meant for the remaining partitions.
func (c *change) undoesPartOf(earlier *change) bool {
	return c.Origin() == history.Undone && len(c.moves) < len(earlier.moves) && c.touchesAny(earlier.moves)
}

func (c *change) onlyCreates() bool {
	for _, m := range c.moves {
		if m.Before.Offset >= 0 {
			return false
		}
	}
	return true
}

// changesIn combines the reversible events into changes, and returns the newest change first. Several events form one change if
// they have the same cause.
func changesIn(events []history.Event) (all []*change) {
	for _, e := range slices.Backward(events) {
		if !slices.Contains(Changes, e.Kind) || !e.Origin().IsReversible() {
			continue
		}
		next := &change{Event: e, moves: make(map[Partition]history.Change, len(e.Changes)), times: []time.Time{e.At}, ids: []history.EventID{e.ID()}}
		for _, c := range e.Changes {
			if !c.Before.IsSame(c.After) {
				next.moves[partitionOf(c)] = c
			}
		}
		if len(next.moves) > 0 && !joinAny(all[max(len(all)-maxOpen, 0):], next) {
			all = append(all, next)
		}
	}
	return all
}

// joinAny merges the request e into one of the later changes, if e belongs to it, and reports whether it did. It searches from e
// forward in time, and stops at a change that affects one of e's partitions.
func joinAny(later []*change, e *change) bool {
	for _, c := range slices.Backward(later) {
		if c.touchesAny(e.moves) {
			return false
		}
		if !c.includes(e) {
			continue
		}
		maps.Copy(c.moves, e.moves)
		c.times, c.ids, c.IsDismissed = append(c.times, e.At), append(c.ids, e.ID()), c.IsDismissed && e.IsDismissed
		c.Standing, c.Starts = min(c.Standing, e.Standing), slices.Concat(c.Starts, e.Starts)
		if e.Doubt < c.Doubt {
			c.Kind, c.Doubt, c.Verdict, c.Detail = e.Kind, e.Doubt, e.Verdict, e.Detail
		}
		return true
	}
	return false
}

// includes reports whether the earlier request e has the same cause as c, and so is part of the same change.
func (c *change) includes(e *change) bool {
	bothAre := func(kinds ...history.Kind) bool {
		return slices.Contains(kinds, c.Kind) && slices.Contains(kinds, e.Kind)
	}
	switch pause := c.first().Sub(e.At).Abs(); {
	case bothAre(history.Jump):
		return pause <= maxStagger && (c.Doubt == e.Doubt || (c.Verdict != history.MuchFurther && e.Verdict != history.MuchFurther))
	case pause > maxPause, c.Verdict == history.PastDeleted, e.Verdict == history.PastDeleted:
		return false
	case bothAre(history.Rewind):
		return true
	case bothAre(history.Rewind, history.Reset) && c.Sender().IsMember() && *c.Sender() == *e.Sender(): // one tool's reset may go far back in only some partitions, and look like a rewind in the others
		return true
	case bothAre(history.Rewind, history.Reset) && c.isUnknownMembersRewind() && e.isUnknownMembersRewind():
		return true
	case bothAre(history.Reset, history.SingleCommit, history.Jump) && c.IsCommit && e.IsCommit:
		return clientOf(&c.Event) == clientOf(&e.Event) && c.Sender().Host == e.Sender().Host
	case bothAre(history.Reset, history.OffsetsDeleted) && c.Source != history.Coordinated && !c.IsCommit && !e.IsCommit: // kcoord's commands need several requests to change a group that the broker owns, so c and e may come from one command
		return c.HasSameCause(&e.Event)
	case bothAre(history.Reset, history.OffsetsDeleted) && c.By.ClientID == "": // c comes from one of kcoord's commands; these send only one request for a group, so e is a separate change
		return false
	}
	return c.Kind == e.Kind && c.HasSameCause(&e.Event)
}

// isUnknownMembersRewind reports whether a member has moved offsets back with its first commit after a start of kcoord. Such a
// member looks like a tool, because kcoord does not know the previous committer.
func (c *change) isUnknownMembersRewind() bool {
	isKnown := func(m history.Change) bool { return m.Committer != history.UnknownCommitter }
	return c.Source == history.Coordinated && c.Sender().IsMember() && !c.Sender().HasToolID() && c.GoesBack() && !slices.ContainsFunc(c.Changes, isKnown)
}

// reverse returns the positions before the change.
func (c *change) reverse(current map[Partition]int64) Result {
	r := Result{Targets: map[Partition]Target{}, Reverses: c.event()}
	for _, m := range r.Reverses.Changes {
		p, before, after := partitionOf(m), m.Before.Offset, m.After.Offset
		now, has := current[p]
		if !has {
			now = history.None
		}
		switch {
		case now == after:
		case has && before < 0:
			r.Created = append(r.Created, p)
			continue
		case 0 <= after && after <= before && before <= now:
			r.CaughtUp = append(r.CaughtUp, p)
			continue
		default:
			r.Continued = append(r.Continued, p)
		}
		r.Targets[p] = Target{Position: m.Before, KnownAt: c.first()}
	}
	return r
}
