package liveness

import "time"

// failureAge is the time after which earlier failures no longer count.
const failureAge = 30 * time.Second

// Evidence tells a limit of connections from a broker that is paused, slow, or dead behind a proxy. New connections fail
// in all these cases, but only a broker at its limit keeps answering on the old ones. It is not safe for concurrent use.
type Evidence struct {
	aliveAt      time.Time // when the latest request was sent that the broker has answered promptly
	firstFailure time.Time // since an essential connection was accepted; zero: none
	lastFailure  time.Time
	lastRefused  time.Time // when the latest refused connection was dialed
}

// Answered records that the broker was alive after this time.
func (e *Evidence) Answered(sent time.Time) {
	if sent.After(e.aliveAt) {
		e.aliveAt = sent
	}
}

// Accepted records that the broker has answered on a new essential connection.
func (e *Evidence) Accepted() { e.firstFailure = time.Time{} }

// SuspectsLimit reports whether the broker was alive after essential connections began to fail. If it was only paused or
// down, it accepts a connection that is dialed now.
func (e *Evidence) SuspectsLimit() bool { return e.isFailing() && !e.aliveAt.Before(e.firstFailure) }

func (e *Evidence) isFailing() bool {
	return !e.firstFailure.IsZero() && time.Since(e.lastFailure) < failureAge
}

// Failed records that an essential connection has ended without an answer, and reports whether a limit is the cause.
// wasSuspected is the result of SuspectsLimit at the dial. Each refusal needs a new answer, because a broker at its
// limit can pause too.
func (e *Evidence) Failed(dialed time.Time, wasSuspected bool) (isRefused bool) {
	if !e.isFailing() {
		e.firstFailure = time.Now()
	}
	e.lastFailure = time.Now()
	if !wasSuspected || e.aliveAt.Before(e.lastRefused) {
		return false
	}
	e.lastRefused = dialed
	return true
}
