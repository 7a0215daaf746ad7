package restore

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// Clock finds the periods in which timestamps do not give the order of events, because the system clock has gone back. Set Now
// before the first use.
type Clock struct {
	Now time.Time

	repeated []span // the clock has passed these times twice
	// Some events may have a timestamp in the future, so their real time is unknown. undatedUntil is the latest time at which
	// such an event can have happened.
	undatedUntil time.Time
}

// span is a range of time. It includes its end, but not its start.
type span struct{ from, to time.Time }

// Add compares the times of a group's events with their order in the log, and with the present.
func (c *Clock) Add(events []history.Event) {
	for i, at := range history.OrderedTimes(events) {
		switch e := &events[i]; {
		case e.Kind == history.Progress, len(e.Changes) == 0:
		case e.At.After(c.Now):
			c.undatedUntil = later(c.undatedUntil, at)
		case at.Before(e.At):
			c.addRepeated(at, e.At)
		default:
			for _, change := range e.Changes { // an ordinary commit has no event, so its time shows only in the next change's Before
				if committed := change.Before.Committed; e.IsOrdered() && change.IsDated && committed.After(e.At) && !committed.After(c.Now) {
					c.addRepeated(e.At, committed)
				}
			}
		}
	}
}

func (c *Clock) addRepeated(from, to time.Time) {
	if last := len(c.repeated) - 1; last >= 0 && c.repeated[last].from.Equal(from) {
		c.repeated[last].to = later(c.repeated[last].to, to)
		return
	}
	c.repeated = append(c.repeated, span{from, to})
}

// MayBeTooLate reports whether a timestamp may come from a clock that was ahead. If so, the event with this timestamp may have
// happened before events that have earlier timestamps.
func (c *Clock) MayBeTooLate(at time.Time) bool {
	return at.After(c.Now) || slices.ContainsFunc(c.repeated, func(s span) bool { return at.After(s.from) && !at.After(s.to) })
}

// CanSplitAt reports whether the timestamps show reliably which events came before the time at, which is in the past.
//
// After the system clock is set back, it runs through the same period twice, so timestamps in that period are unreliable.
// Timestamps in an equally long period before the repeated one are unreliable too, because the clock was already ahead by at
// least that much.
func (c *Clock) CanSplitAt(at time.Time) bool {
	isNear := func(s span) bool { return at.Sub(s.from).Abs() <= s.to.Sub(s.from) }
	return at.After(c.undatedUntil) && !slices.ContainsFunc(c.repeated, isNear)
}

// Timeline prepares events for At and LostTime. It adjusts the events' times so that they follow the order of the log. It drops
// each periodic sample of the offsets that is dated in the future.
func (c *Clock) Timeline(events []history.Event) []history.Event {
	events = slices.Clone(history.InOrder(events))
	for i, at := range history.OrderedTimes(events) {
		events[i].At = at
	}
	return slices.DeleteFunc(events, func(e history.Event) bool { return e.Kind == history.Progress && e.At.After(c.Now) })
}

// withRisingTimes returns a copy of the events in which no event has an earlier time than its predecessor. So a split at any time
// keeps the order of the log.
func withRisingTimes(events []history.Event) []history.Event {
	events = slices.Clone(events)
	for i := 1; i < len(events); i++ {
		events[i].At = later(events[i].At, events[i-1].At)
	}
	return events
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
