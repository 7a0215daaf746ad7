package classic

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/timerheap"
)

// Timers contains the timers of all classic groups of a shard.
//
// Heartbeats renew sessions much more often than sessions end. So a heartbeat does not move the timer in the heap. It
// only stores by how much the event is postponed. The timer is moved when it becomes due at its old time.
type Timers struct{ heap timerheap.Heap[Event] }

// Timer is a timer of a group or of one of its members.
type Timer = timerheap.Timer[Event]

// Event describes what happens when a timer fires.
type Event struct {
	Group     *Group
	kind      eventKind
	member    *member       // the member whose session ends; nil for other kinds of events
	postponed time.Duration // how long after the timer's deadline the event is really due
}

type eventKind uint8

const (
	sessionEnds      eventKind = iota // a member or a pending member was silent
	joinPhaseEnds                     // members have not rejoined in time
	initialDelayEnds                  // an empty group has waited for more members (KIP-134)
	syncPhaseEnds                     // members have not fetched their assignments in time
)

// Len returns the number of timers.
func (ts *Timers) Len() int { return ts.heap.Len() }

// First returns the earliest timer, or nil.
func (ts *Timers) First() *Timer { return ts.heap.First() }

// Shift moves all timers by the same duration.
func (ts *Timers) Shift(by time.Duration) { ts.heap.Shift(by) }

// Due removes the first timer and returns it. It returns nil if the timer's event is not due yet.
func (ts *Timers) Due(now time.Time) *Timer {
	t := ts.First()
	if at := t.When().Add(t.Of.postponed); at.After(now) {
		ts.move(t, at)
		return nil
	}
	ts.cancel(t)
	return t
}

func (ts *Timers) set(t *Timer, at time.Time) {
	if t.Set() && !at.Before(t.When()) {
		t.Of.postponed = at.Sub(t.When())
		return
	}
	ts.move(t, at)
}

func (ts *Timers) move(t *Timer, at time.Time) {
	t.Of.postponed = 0
	ts.heap.Set(t, at)
}

func (ts *Timers) cancel(t *Timer) { ts.heap.Cancel(t) }

// Fire handles a timer that was due.
func (g *Group) Fire(s *Step, t *Timer) {
	switch t.Of.kind {
	case sessionEnds:
		g.endSession(s, t.Of.member)
	case joinPhaseEnds:
		g.completeJoin(s)
	case initialDelayEnds:
		g.endInitialDelay(s)
	case syncPhaseEnds:
		g.removeUnsynced(s)
	}
}
