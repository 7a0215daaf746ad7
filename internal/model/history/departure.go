package history

import (
	"slices"
	"time"
)

// Departure says how a member has lost its place in a group. Unknown fields are empty.
type Departure struct {
	Because   string // as in Rebalance.LeftBecause
	Successor Actor  // a member that has taken over the departed member's partitions
}

// FindDeparture returns how a member last left its group before one of its commits was refused. The argument refused is the time
// of that refusal. The events must be the group's Rebalanced and CommitRefused events, the oldest first.
func FindDeparture(events []Event, memberID string, refused time.Time) (d Departure) {
	isVacant := false // the member has left, and no later rebalance has ended with members
	var joined Actor  // the latest member that has joined since the departure
	for _, e := range events {
		r := e.Rebalance
		if r == nil {
			if e.By.MemberID == memberID && e.Successor.MemberID != "" && !e.At.After(refused) {
				d.Successor, isVacant = e.Successor, false
			}
			continue
		}
		// Count only a departure before the refusal. A member that left later was still in the group when its commit was refused,
		// perhaps because the commit had an old generation.
		isEarlier := !e.At.Add(-r.Duration).After(refused)
		if isEarlier && slices.Contains(r.Left, memberID) {
			d, isVacant, joined = Departure{Because: r.LeftBecause[memberID]}, true, Actor{}
			if e.Source != Coordinated {
				d.Because = "left or timed out"
			}
		}
		if slices.Contains(r.Left, joined.MemberID) {
			joined = Actor{}
		}
		for _, id := range r.Joined {
			if !slices.Contains(r.Left, id) {
				joined = e.actorOf(id)
			}
		}
		if isVacant && r.MemberCount > 0 && !r.IsInterrupted {
			isVacant = false
			if r.MemberCount == 1 { // the only member has all partitions
				d.Successor = joined
			}
		}
	}
	return d
}

// actorOf returns what a rebalance event records about one of the group's members.
func (e *Event) actorOf(memberID string) Actor {
	for _, a := range [...]Actor{e.By, e.Presumed} {
		if a.MemberID == memberID {
			return a
		}
	}
	return Actor{MemberID: memberID, Generation: e.Rebalance.Generation}
}
