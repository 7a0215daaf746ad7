package history

import (
	"cmp"
	"slices"
	"time"
)

// Place is the place of a stored event in its shard's log. It comes from the Key.
type Place struct {
	At       time.Time // Key.At; earlier than Event.At if the record also counts later repetitions of the event
	Sequence uint64
}

// SetPlace sets e.Place from the key of the event's stored record. There are three cases.
//
// If a state machine wrote the event, it normally gets a full Place. Only for such events does the sequence number show the order
// in the log.
//
// If the event has the kind Restored or has Starts, and kcoord coordinates its group, it gets no Place.
//
// If the event belongs to a group that kcoord only watches at the broker, it gets only Place.Sequence. Such events are ordered by
// their times, which the watcher keeps from going back. The sequence number shows whether the event was written before the clock
// went back: see orderWatched.
func (e *Event) SetPlace(at time.Time, sequence uint64) {
	if e.Source != Coordinated {
		e.Place.Sequence = sequence
	} else if e.Kind != Restored && len(e.Starts) == 0 {
		e.Place = Place{at.UTC(), sequence}
	}
}

// IsOrdered reports whether the event has a known place in its shard's log, which orders it among other events.
func (e *Event) IsOrdered() bool { return !e.Place.At.IsZero() }

// rank is the sort key for events with equal times. Periodic samples of offsets come first, and events that kcoord has observed
// at the broker come last.
func (e *Event) rank() uint64 {
	if e.Source != Coordinated {
		return 1<<63 | e.Place.Sequence
	}
	return e.Place.Sequence
}

// OrderedTimes returns a time for each event of a group, so that the times agree with the order in the log. That time is normally
// Event.At. If the clock went back after an event, the event gets the earliest time of any later event.
func OrderedTimes(events []Event) []time.Time {
	times := make([]time.Time, len(events))
	var ordered []int
	for i := range events {
		times[i] = events[i].At
		if events[i].IsOrdered() {
			ordered = append(ordered, i)
		}
	}
	slices.SortStableFunc(ordered, func(a, b int) int { return cmp.Compare(events[a].Place.Sequence, events[b].Place.Sequence) })
	var next time.Time
	for _, i := range slices.Backward(ordered) {
		if at := events[i].Place.At; next.IsZero() || !at.After(next) {
			next = at
		} else {
			times[i] = next
		}
	}
	orderWatched(events, times)
	return times
}

// orderWatched corrects the order of the events that kcoord has observed at the broker, after the clock has gone back. A Gap with
// the origin ClockWentBack marks that moment. If events[i] was written before the Gap but has a later time, orderWatched lowers
// times[i] to the Gap's time.
func orderWatched(events []Event, times []time.Time) {
	for i := range events {
		mark := &events[i]
		if mark.Kind != Gap || mark.Origin() != ClockWentBack {
			continue
		}
		for j := range events {
			if e := &events[j]; e.Source != Coordinated && e.Place.Sequence < mark.Place.Sequence && times[j].After(mark.At) {
				times[j] = mark.At
			}
		}
	}
}

// InOrder returns the events of a group, oldest first. If their timestamps contradict their order in the log, the order in the
// log wins.
func InOrder(events []Event) []Event {
	times, indexes := OrderedTimes(events), make([]int, len(events))
	for i := range indexes {
		indexes[i] = i
	}
	compare := func(a, b int) int {
		return cmp.Or(times[a].Compare(times[b]), cmp.Compare(events[a].rank(), events[b].rank()))
	}
	if slices.IsSortedFunc(indexes, compare) {
		return events
	}
	slices.SortStableFunc(indexes, compare)
	sorted := make([]Event, len(events))
	for to, from := range indexes {
		sorted[to] = events[from]
	}
	return sorted
}
