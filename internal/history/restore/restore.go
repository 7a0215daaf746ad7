// Package restore finds earlier offsets of a group in its history.
//
// All functions take the events of one group, oldest first. They rely on one property of the history: every change that
// moves an offset back or deletes it is an exact event. Between two events an offset only grows. So a position from before
// a time is never ahead of the true position at that time, and a consumer that starts there skips nothing.
package restore

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/history"
)

// Partition is a partition of a topic.
type Partition struct {
	Topic  string
	Number int32
}

// Compare orders partitions by topic and number.
func (p Partition) Compare(o Partition) int {
	return cmp.Or(cmp.Compare(p.Topic, o.Topic), cmp.Compare(p.Number, o.Number))
}

func partitionOf(c history.Change) Partition { return Partition{c.Topic, c.Partition} }

// Target is the position to which a partition goes back. The offset history.None deletes its offset.
type Target struct {
	history.Position
	// KnownAt is a time at which the partition had this position.
	KnownAt time.Time
	// IsSample means that the group may have been further at the wanted time.
	IsSample bool
}

// Result says where the partitions go. The lists are sorted.
type Result struct {
	Targets map[Partition]Target
	// Reverses is the change that the targets reverse. Count is the number of its requests. At leaves it zero.
	Reverses history.Event
	// Continued has the targets whose offset is no longer the one that the change has left.
	Continued []Partition
	// Kept has the partitions that get no target: for Undo, because the consumers have made up for the change, and for At,
	// because their position is unknown.
	Kept []Partition
}

// Changes are the kinds of events that Undo and Deleted read.
var Changes = []history.Kind{
	history.Reset, history.Rewind, history.OffsetsDeleted, history.OffsetsExpired, history.GroupDeleted, history.GroupExpired,
}

// maxPause is the longest time between two requests of one change. Tools send a request for each topic or partition, and
// the members of a group commit one after the other.
const maxPause = 10 * time.Second

// Undo returns the positions before the latest change. The argument current has the group's offsets now.
func Undo(events []history.Event, current map[Partition]int64) Result {
	r := Result{Targets: map[Partition]Target{}, Reverses: latestChange(events)}
	for _, c := range r.Reverses.Changes {
		p, before, after := partitionOf(c), c.Before.Offset, c.After.Offset
		now, has := current[p]
		if !has {
			now = history.None
		}
		switch {
		case now == after:
		case has && before < 0, 0 <= after && after < before && before <= now:
			r.Kept = append(r.Kept, p)
			continue
		default:
			r.Continued = append(r.Continued, p)
		}
		r.Targets[p] = Target{Position: c.Before, KnownAt: r.Reverses.At}
	}
	return r
}

// latestChange joins the requests of the latest change into one event. It returns the zero event if there is no change.
func latestChange(events []history.Event) (change history.Event) {
	changes := map[Partition]history.Change{}
	var first time.Time
	for _, e := range slices.Backward(events) {
		moved := movedBy(e)
		if len(moved) == 0 {
			continue
		}
		if change.Kind == 0 {
			change, change.Count = e, 0
		} else if !isSameCause(e, change) || first.Sub(e.At) > maxPause || slices.ContainsFunc(moved, func(c history.Change) bool {
			_, isRepeated := changes[partitionOf(c)]
			return isRepeated
		}) {
			break
		}
		first, change.Count = e.At, change.Count+1
		for _, c := range moved {
			changes[partitionOf(c)] = c
		}
	}
	change.Changes = sorted(changes)
	return change
}

// movedBy returns the changes of an event that can be reversed.
func movedBy(e history.Event) []history.Change {
	if !slices.Contains(Changes, e.Kind) || isTopicDeletion(e) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(e.Changes), func(c history.Change) bool { return c.Before.Offset == c.After.Offset })
}

func isTopicDeletion(e history.Event) bool {
	return e.Kind == history.OffsetsDeleted && e.Detail == history.TopicDeleted
}

func isSameCause(a, b history.Event) bool {
	return a.Kind == b.Kind && a.Detail == b.Detail && (a.By == b.By || a.Kind == history.Rewind)
}

func sorted(changes map[Partition]history.Change) []history.Change {
	return slices.SortedFunc(maps.Values(changes), func(a, b history.Change) int { return partitionOf(a).Compare(partitionOf(b)) })
}

func isEnd(e history.Event) bool {
	return e.Kind == history.GroupDeleted || e.Kind == history.GroupExpired
}

// Deleted returns the last offsets of a group before its latest deletion or expiry. Reverses is zero if there was none.
//
// Offsets expire one by one before their group does, and a group without offsets expires soon. So Deleted goes back from
// the end until it finds offsets, and includes those that have expired before them.
func Deleted(events []history.Event, current map[Partition]int64) Result {
	r := Result{Targets: map[Partition]Target{}}
	lost, isSeen := map[Partition]history.Change{}, map[Partition]bool{}
	var last history.Event // the latest event that took offsets away
	for _, e := range slices.Backward(events) {
		if r.Reverses.Kind == 0 && isEnd(e) {
			r.Reverses = e
		}
		if r.Reverses.Kind == 0 || !slices.Contains(Changes, e.Kind) {
			continue
		}
		isSameStep := e.Kind == last.Kind && e.At.Equal(last.At)
		if last.Kind != 0 && isEnd(e) && !isSameStep {
			break // an earlier group of the same id
		}
		counts := last.Kind == 0 || isSameStep || e.Kind == history.OffsetsExpired && (last.Kind == e.Kind || last.Kind == history.GroupExpired)
		for _, c := range e.Changes {
			p := partitionOf(c)
			if counts && !isSeen[p] && c.After.Offset == history.None && c.Before.Offset >= 0 && !isTopicDeletion(e) {
				lost[p], r.Targets[p] = c, Target{Position: c.Before, KnownAt: e.At}
				if last.Kind == 0 {
					last = e
				}
			}
			isSeen[p] = true
		}
	}
	r.Reverses.Changes = sorted(lost)
	for _, c := range r.Reverses.Changes {
		if now, has := current[partitionOf(c)]; has && now != c.Before.Offset {
			r.Continued = append(r.Continued, partitionOf(c))
		}
	}
	return r
}

// At returns the last known positions before a time. It deletes an offset only if the partition certainly had none, and
// returns no targets unless the group had some offset.
func At(events []history.Event, at time.Time, current map[Partition]int64) Result {
	r := Result{Targets: map[Partition]Target{}}
	lastSeen, isDecided := map[Partition]time.Time{}, map[Partition]bool{}
	for _, e := range events {
		for _, c := range e.Changes {
			switch p := partitionOf(c); {
			case isDecided[p]:
			case e.At.Before(at):
				if e.Kind == history.GivenBack {
					c.After = c.Before // the offset lives on at the broker
				}
				if known := r.Targets[p]; e.Kind == history.Progress && known.Offset == c.After.Offset {
					c.After.Metadata = known.Metadata // samples have none
				}
				lastSeen[p], r.Targets[p] = e.At, Target{Position: c.After, KnownAt: e.At, IsSample: true}
				if c.After.Offset < 0 { // a consumer may have committed a new offset since
					delete(r.Targets, p)
				}
			case e.Kind == history.Taken: // the offsets at the broker are unknown
				isDecided[p] = true
			default:
				known, isKnown := r.Targets[p]
				if hasFallen(e, c, known) {
					delete(r.Targets, p)
				}
				if isDecided[p] = e.Kind != history.Progress; !isDecided[p] {
					continue
				}
				if t, ok := inHindsight(e, c, at, lastSeen[p], known, isKnown); ok {
					r.Targets[p] = t
				}
			}
		}
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(r.Targets)), func(t Target) bool { return t.Offset >= 0 }) {
		clear(r.Targets)
	}
	for _, p := range slices.SortedFunc(maps.Keys(current), Partition.Compare) {
		if _, has := r.Targets[p]; !has {
			r.Kept = append(r.Kept, p)
		}
	}
	return r
}

// hasFallen reports whether an event finds an offset below its last known position. Then it went back at an unknown time,
// for example while the history was off.
func hasFallen(e history.Event, c history.Change, known Target) bool {
	found := c.Before.Offset
	if e.Kind == history.Progress {
		found = c.After.Offset
	}
	return e.Count <= 1 && 0 <= found && found < known.Offset
}

// inHindsight improves on the last known position with a partition's first exact change since the time at. That
// change may show that nothing has happened in between.
func inHindsight(e history.Event, c history.Change, at, lastSeen time.Time, known Target, isKnown bool) (_ Target, ok bool) {
	next := Target{Position: c.Before, KnownAt: at}
	switch {
	case e.Count > 1 && e.At.Sub(at) < history.RepeatWindow: // some of the repetitions may be from before the time
		return Target{Position: c.After, KnownAt: e.At, IsSample: true}, isKnown && 0 <= c.After.Offset && c.After.Offset < known.Offset
	case next.Offset < 0:
		return next, !isKnown
	case isKnown && next.Offset == known.Offset:
		return next, true
	}
	return next, next.Committed.Before(at) && next.Committed.After(lastSeen) // old clients can choose any commit time
}

// TopicDeletions returns when the history last saw the deletion of each topic.
func TopicDeletions(events []history.Event) map[string]time.Time {
	deleted := map[string]time.Time{}
	for _, e := range events {
		for _, c := range e.Changes {
			if isTopicDeletion(e) {
				deleted[c.Topic] = e.At
			}
		}
	}
	return deleted
}

// WasAtBroker reports whether the broker owned the group at a time.
func WasAtBroker(events []history.Event, at time.Time) (was bool) {
	for _, e := range events {
		if e.At.Before(at) && (e.Kind == history.Taken || e.Kind == history.GivenBack) {
			was = e.Kind == history.GivenBack
		}
	}
	return was
}
