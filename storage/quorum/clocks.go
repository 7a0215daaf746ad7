package quorum

import (
	"context"
	"fmt"
	"time"
)

const (
	// maxClockError is how far a leader's wall clock may differ from the majority's.
	maxClockError = 30 * time.Second
	// clockPatience limits how long a new leader waits for a majority that confirms its clock.
	clockPatience = 500 * time.Millisecond
)

// clockOf returns how far a member's clock is ahead of the leader's.
func (l *leadership) clockOf(id uint64) (offset time.Duration, isKnown bool) {
	r := l.replica
	if f := l.followers[id]; f != nil && f.hasClock && r.isRecent(f.heardAt, r.o.FetchTimeout) {
		return f.clockOffset, true
	}
	return 0, id == r.id
}

// isMajority reports whether a majority of the voters meets a condition.
func (r *Replica) isMajority(meets func(id uint64) bool) bool {
	return r.members.majority(func(id uint64) instant {
		if meets(id) {
			return 1
		}
		return 0
	}) > 0
}

// hasWrongClock reports whether a member's clock is far ahead of the clocks of a majority of the voters, or far behind them. A
// voter whose clock is unknown does not count towards that majority. So the median of the known clocks is never judged wrong.
func (l *leadership) hasWrongClock(id uint64) bool {
	own, isKnown := l.clockOf(id)
	differs := func(sign time.Duration) bool {
		return l.replica.isMajority(func(voter uint64) bool {
			other, isKnown := l.clockOf(voter)
			return isKnown && sign*(other-own) > maxClockError
		})
	}
	return isKnown && (differs(1) || differs(-1))
}

// checkClock returns an error if a member's clock keeps it from leading.
func (l *leadership) checkClock(id uint64) error {
	if !l.hasWrongClock(id) {
		return nil
	}
	return fmt.Errorf("%w: the clock of node %d differs from the majority's by more than %s: synchronize it first", ErrInvalid, l.replica.members.Members[id].Node, maxClockError)
}

// isClockConfirmed reports whether a majority has answered a heartbeat, and has not contradicted the leader's clock.
func (l *leadership) isClockConfirmed() bool {
	r := l.replica
	return r.isMajority(func(id uint64) bool {
		f := l.followers[id]
		return id == r.id || (f.leaseUntil != 0 && f.clockOffset.Abs() <= maxClockError)
	})
}

// judgeOwnClock decides whether this leader's own clock is wrong. Until enough voters have answered, it keeps the verdict that
// the previous leader reached about this node's clock.
func (l *leadership) judgeOwnClock() {
	r := l.replica
	if l.hasWrongClock(r.id) {
		r.election.hasWrongClock = true
	} else if l.isClockConfirmed() {
		r.election.hasWrongClock = false
	}
}

// awaitClock makes a new leader wait for a majority to confirm its clock before it serves, so that it can hand over if the clock
// is wrong. A leader whose clock is ahead would abort all open transactions as timed out. awaitClock unlocks Replica.mu while it
// waits.
func (l *leadership) awaitClock() {
	r := l.replica
	ctx, cancel := context.WithTimeout(r.ctx, clockPatience)
	defer cancel()
	_ = r.await(ctx, func() bool { return r.leading != l || l.isClockConfirmed() }) // after a timeout, a leader with a doubtful clock is better than none
}
