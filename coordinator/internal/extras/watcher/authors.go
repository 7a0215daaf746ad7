package watcher

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// The watcher remembers each forwarded request (see note) until it has read the request's records in the broker's log. These
	// constants limit the total weight of such requests, their number in one group, and their age. The age limit includes a
	// margin for the broker's clock.
	maxWeight  = 1 << 16
	maxOfGroup = 1 << 10
	maxNoteAge = time.Minute
	// maxOutcomeWait limits how long the watcher delays storing an event. It waits to learn whether the broker has accepted the
	// request that may have caused the event.
	maxOutcomeWait = 2 * time.Second
)

// note describes a request that changes a group at the broker, and whose records the watcher has not read yet. The broker's log
// does not say who sent a request, so the event for these records takes its author from the note.
type note struct {
	history.Passage
	at, answered time.Time // when the request and its outcome were announced
	// isOverdue means that the broker has answered the request, but that the watcher has since read the log to its end without
	// finding the request's records. The watcher forgets an overdue request unless it is a deletion. A deletion's tombstones may
	// still appear, because Kafka 3 answers before it has replicated them.
	isOverdue bool
}

// mayHaveWritten reports whether the note's request may have written a record with the given timestamp.
func (n *note) mayHaveWritten(at time.Time) bool {
	const clockSkew = time.Second
	if n.isOverdue && at.Sub(n.answered) > clockSkew { // a later tombstone is not from this request, which may have had nothing to delete
		return false
	}
	return at.Sub(n.at).Abs() < maxNoteAge
}

// weight is a measure of the note's memory. It is 1 for a small request, and grows with the number of offsets.
func (n *note) weight() int32 { return int32(1 + len(n.Marks)/32) }

// authors remembers the requests that change groups at the broker, and finds the request that has written given records. It is
// safe for concurrent use.
type authors struct {
	weight  atomic.Int32 // the total weight of the notes in byGroup
	mu      sync.Mutex
	byGroup map[string][]*note // oldest first
	open    map[uint64]*note   // the notes of requests without an outcome yet, by request id
}

// announce remembers a request, or records its outcome. The limits do not apply to a request that carries out an operator's plan.
func (a *authors) announce(group string, p *history.Passage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	hasRoom := max(int(a.weight.Load()), len(a.open)) < maxWeight && len(a.byGroup[group]) < maxOfGroup
	switch n := a.open[p.ID]; {
	case n != nil && p.Outcome != history.InFlight:
		n.Outcome, n.answered = p.Outcome, time.Now()
		delete(a.open, p.ID)
		if p.Outcome == history.NotAccepted {
			a.remove(group, func(other *note) bool { return other == n })
		}
	case n == nil && p.Outcome == history.InFlight && (hasRoom || p.IsPlan):
		if a.open == nil {
			a.byGroup, a.open = map[string][]*note{}, map[uint64]*note{}
		}
		n = &note{Passage: p.Sorted(), at: time.Now()}
		a.byGroup[group], a.open[p.ID] = append(a.byGroup[group], n), n
		a.weight.Add(n.weight())
	}
}

// REQUIRES: mu held.
func (a *authors) remove(group string, isDone func(*note) bool) {
	left := slices.DeleteFunc(a.byGroup[group], func(n *note) bool {
		is := isDone(n)
		if is {
			a.weight.Add(-n.weight())
		}
		return is
	})
	if len(left) == 0 {
		delete(a.byGroup, group)
	} else {
		a.byGroup[group] = left
	}
}

// take finds the request that has committed the given offsets (entries) to a group. It removes and returns the oldest remembered
// request that commits them all, or nil. If entries is empty, take looks for a deletion of the group. It prefers an accepted
// request to one in flight, which the broker may still refuse.
func (a *authors) take(group string, at millis, entries []entry) (found *note) {
	if a == nil || a.weight.Load() == 0 {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, n := range a.byGroup[group] {
		lacks := func(e entry) bool {
			_, has := slices.BinarySearch(n.Marks, history.Mark(e.partition, e.offset.offset))
			return !has
		}
		isMatch := (len(n.Marks) == 0) == (len(entries) == 0) && n.mayHaveWritten(at.time()) && !slices.ContainsFunc(entries, lacks)
		isBetter := found == nil || (found.Outcome == history.InFlight && n.Outcome == history.Accepted)
		if isMatch && isBetter {
			found = n
			if n.Outcome == history.Accepted {
				break
			}
		}
	}
	if found != nil {
		a.remove(group, func(n *note) bool { return n == found })
	}
	return found
}

// prune forgets the remembered requests that no record will match. The watcher has read the log up to the time current, so it has
// seen the records of all commits that were answered earlier. prune forgets those commits, and all requests that are too old.
func (a *authors) prune(current time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	oldest := time.Now().Add(-maxNoteAge)
	for group := range a.byGroup {
		a.remove(group, func(n *note) bool {
			n.isOverdue = n.Outcome != history.InFlight && n.answered.Before(current)
			isOverdueCommit := n.isOverdue && len(n.Marks) > 0
			return n.at.Before(oldest) || isOverdueCommit
		})
	}
	for id, n := range a.open {
		if n.at.Before(oldest) {
			delete(a.open, id)
		}
	}
}

// isAccepted reports whether the broker has accepted the request that n describes. It waits for the outcome until the deadline.
// It returns false if n is nil.
func (a *authors) isAccepted(ctx context.Context, n *note, deadline time.Time) bool {
	for n != nil {
		a.mu.Lock()
		outcome := n.Outcome
		a.mu.Unlock()
		if outcome != history.InFlight || !time.Now().Before(deadline) || wait.Sleep(ctx, 2*time.Millisecond) != nil {
			return outcome == history.Accepted
		}
	}
	return false
}
