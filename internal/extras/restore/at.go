package restore

import (
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// At returns the last known positions of a group before the given time. The result has no targets if the group had no offsets at
// all then.
//
// If a partition got its first offset only later, its target is the start of its log. Deleting the offset instead could make the
// consumer start at the end.
func At(events []history.Event, at time.Time, current map[Partition]int64) Result {
	split := slices.IndexFunc(events, func(e history.Event) bool { return !e.At.Before(at) })
	if split < 0 {
		split = len(events)
	}
	r := Result{}
	var listedAt time.Time
	r.Targets, listedAt = lastKnown(events[:split])
	later, fallen := improve(r.Targets, events[split:], at)

	topics := map[string]bool{}
	for p, t := range r.Targets {
		topics[p.Topic] = topics[p.Topic] || t.Offset >= 0
	}
	hadOffsets := slices.Contains(slices.Collect(maps.Values(topics)), true)
	for p := range current {
		later[p] = true
	}
	for _, p := range slices.SortedFunc(maps.Keys(later), Partition.Compare) {
		t, isKnown := r.Targets[p]
		_, hasOffset := current[p]
		mayBeUnrecorded := !isKnown && listedAt.IsZero() // no event has listed all partitions
		switch {
		case isKnown && t.Offset >= 0:
		case fallen[p] || mayBeUnrecorded || !hadOffsets:
			if hasOffset {
				r.Unknown = append(r.Unknown, p)
			}
		case hasOffset || topics[p.Topic]:
			r.Targets[p] = Target{Position: history.Position{LeaderEpoch: -1}, IsStart: true}
		}
	}
	maps.DeleteFunc(r.Targets, func(_ Partition, t Target) bool { return t.Offset < 0 })
	return r
}

// BeforeStart returns a time that precedes every reset that Undo may miss because kcoord started at the time start. The second
// result is false if the group was created after start.
//
// Undo can miss a reset that happened shortly before kcoord started. The history has an event for that reset. But Judge wrongly
// attributes the consumer's next commits to the client that made the reset, and so takes that client for a consumer.
func BeforeStart(events []history.Event, start time.Time) (_ time.Time, hasExisted bool) {
	if slices.ContainsFunc(events, func(e history.Event) bool { return isBeginning(&e) && e.At.After(start) }) {
		return start, false
	}
	for _, e := range events {
		if before := start.Sub(e.At); e.IsCommit && 0 < before && before <= history.MaxStartPause && slices.ContainsFunc(e.Changes, isSkip) {
			return e.At, true
		}
	}
	return start, true
}

// isBeginning reports whether an event lists all offsets that a group had when kcoord began to coordinate it.
func isBeginning(e *history.Event) bool {
	return e.Kind == history.Taken || e.Origin() == history.FirstCommit
}

// lastKnown returns each partition's last known position after the events. It also returns the time of the latest event that
// listed all partitions of the group.
func lastKnown(events []history.Event) (known map[Partition]Target, listedAt time.Time) {
	known = map[Partition]Target{}
	for _, e := range events {
		if e.Kind == history.Progress || isBeginning(&e) {
			listedAt = e.At
		}
		for _, c := range e.Changes {
			p := partitionOf(c)
			if e.Kind == history.GivenBack {
				c.After = c.Before // the group keeps its offset at the broker
			}
			if e.Kind == history.Progress && isSampleOf(c.After, known[p].Position) {
				c.After.Metadata = known[p].Metadata
			}
			known[p] = Target{Position: c.After, KnownAt: e.At, IsSample: true}
		}
	}
	return known, listedAt
}

// isSampleOf reports whether a position from a periodic sample of the offsets equals p. It ignores the metadata, because samples
// have none.
func isSampleOf(sample, p history.Position) bool {
	sample.Metadata = p.Metadata
	return sample.IsSame(p)
}

// improve updates the map known, which has each partition's last known position before the given time. It uses the events after
// that time, because they can show the position more exactly. For each partition, it stops at the first event that is not a
// periodic sample of the offsets.
//
// The result seen has all partitions in the events. The result fallen has the partitions whose offset has gone back at an unknown
// time.
func improve(known map[Partition]Target, events []history.Event, at time.Time) (seen, fallen map[Partition]bool) {
	seen, fallen = map[Partition]bool{}, map[Partition]bool{}
	isDecided := map[Partition]bool{}
	for _, e := range events {
		for _, c := range e.Changes {
			p := partitionOf(c)
			seen[p] = true
			if isDecided[p] {
				continue
			}
			last, isKnown := known[p]
			if hasFallen(e, c, last) {
				delete(known, p)
				fallen[p] = true
			}
			// A Taken event (kcoord took the group from the broker) says nothing about the earlier position. kcoord does not know
			// which offsets the group had at the broker before that event.
			if isDecided[p] = e.Kind != history.Progress; !isDecided[p] || e.Kind == history.Taken {
				continue
			}
			if t, ok := inHindsight(e, c, at, last, isKnown); ok {
				known[p] = t
			}
		}
	}
	return seen, fallen
}

// hasFallen reports whether an event shows that a partition's offset was already below its last known position. If so, the offset
// went back at an unknown time, for example while the history was off.
func hasFallen(e history.Event, c history.Change, known Target) bool {
	found := c.Before.Offset
	if e.Kind == history.Progress || e.Kind == history.Taken {
		found = c.After.Offset
	}
	return e.Count <= 1 && 0 <= found && found < known.Offset
}

// inHindsight tries to find the position that a partition had at the given time. The argument c is the partition's first recorded
// change after that time. It may show that the offset did not move between that time and c. If ok is false, the caller keeps the
// last known position.
func inHindsight(e history.Event, c history.Change, at time.Time, known Target, isKnown bool) (_ Target, ok bool) {
	next := Target{Position: c.Before, KnownAt: at}
	switch {
	case e.Count > 1 && e.At.Sub(at) < history.RepeatWindow: // the event counts several repetitions, and some may have happened before the time at
		return Target{Position: c.After, KnownAt: e.At, IsSample: true}, isKnown && 0 <= c.After.Offset && c.After.Offset < known.Offset
	case next.Offset < 0:
		return next, !isKnown
	case isKnown && next.Offset == known.Offset, e.At.Equal(at):
		return next, true
	}
	return next, c.IsDated && next.Committed.Before(at) && e.Source != history.BrokerPoll
}

// IsNewer reports whether the group got its first offsets only after the given time, and has had no reset or deletion since. A
// group can be older than its history. So IsNewer returns false if the history starts with a periodic sample of the offsets, or
// with a change of an existing offset.
func IsNewer(events []history.Event, at time.Time) bool {
	known, hasBegun := map[Partition]bool{}, false
	for _, e := range events {
		hasBegun = hasBegun || len(known) == 0 && e.Origin() == history.FirstCommit // after the group's first commit, other partitions may get offsets without an event
		hadOffsetsBefore := len(e.Changes) > 0 && e.At.Before(at)
		isLaterGap := e.Kind == history.Gap && e.At.After(at)
		if hadOffsetsBefore || isLaterGap || slices.Contains(Changes, e.Kind) {
			return false
		}
		for _, c := range e.Changes {
			isFirstCommit := e.Kind == history.Committed && c.Before.Offset < 0
			if !hasBegun && !isFirstCommit && !known[partitionOf(c)] {
				return false
			}
			known[partitionOf(c)] = true
		}
	}
	return len(known) > 0
}

// WasUnwatched reports whether the history had stopped following the group at the given time. That is so if kcoord gave the group
// back to the broker before that time, and recorded nothing about the group from the give-back until that time.
func WasUnwatched(events []history.Event, at time.Time) (was bool) {
	for _, e := range events {
		switch {
		case !e.At.Before(at):
		case e.Kind == history.GivenBack:
			was = true
		case e.Kind == history.Taken, e.Kind == history.Progress, e.Source != history.Coordinated:
			was = false
		}
	}
	return was
}

// LostTime checks whether the time at lies in a period that the history does not cover. It returns the event that ends this
// period, with the period's start in Since. The event is zero if there is no such period.
func LostTime(events []history.Event, at time.Time) history.Event {
	var latest time.Time
	for _, e := range events {
		isLaterEnd := e.EndsLostTime() && !at.After(e.At)
		isLaterUndated := at.Before(e.At) && isUndatedChange(e)
		if isLaterEnd || isLaterUndated {
			if e.Since.IsZero() {
				e.Since = latest
			}
			if at.After(e.Since) {
				return e
			}
		}
		latest = e.At
	}
	return history.Event{}
}

// isUndatedChange reports whether an event changed the offsets by more than ordinary progress, and has no exact time. For such an
// event, kcoord knows only the period in which it happened.
func isUndatedChange(e history.Event) bool {
	hasExactTime := e.Since.IsZero() && e.Source != history.BrokerPoll
	if hasExactTime || len(e.Changes) == 0 || isTopicDeletion(e) {
		return false
	}
	return e.GoesBack() || slices.ContainsFunc(e.Changes, losesOffset) || hasNoAuthor(e)
}
