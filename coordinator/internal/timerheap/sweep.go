package timerheap

import "time"

// Sweep is a heap of timers that fire only at fixed times, which are one interval apart, as in Kafka's schedulers. Each
// timer fires at the first fixed time that is not before its own time.
type Sweep[T any] struct {
	Heap[T]
	Interval time.Duration // 0: no timer fires
	// CatchUp makes timers that are a whole interval overdue fire as soon as the Sweep begins. Without CatchUp, such timers wait
	// for the end of the first interval. They would never fire if each Sweep were replaced within its first interval, for example
	// because of frequent elections.
	CatchUp bool
	start   time.Time // start of the first interval

	delegated   int       // number of calls of Delegate that still wait for their Done
	pausedUntil time.Time // when the sweep's pause ends; valid only while delegated equals maxDelegated
}

const (
	// maxDelegated limits how many calls of Delegate may be waiting for their Done. Without a limit, each interval would hand off
	// the work of all overdue timers again.
	maxDelegated = 64
	// maxPause limits how long the sweep waits for calls of Done, because the delegated work may have failed, and Done may never
	// come.
	maxPause = time.Minute
)

// Begin sets the start of the first interval. Later calls do nothing.
func (s *Sweep[T]) Begin(now time.Time) {
	if s.start.IsZero() {
		s.start = now
	}
}

// Next returns when the first timer fires. It returns false if none will.
func (s *Sweep[T]) Next() (time.Time, bool) {
	first := s.First()
	if first == nil || s.Interval <= 0 {
		return time.Time{}, false
	}
	if s.start.IsZero() {
		return time.Unix(0, 0), true // long ago, so that the caller fires at once and calls Begin with the current time
	}
	const far = 100 * 365 * 24 * time.Hour // a longer duration would overflow
	in := min(first.When().Sub(s.start), far)
	at := s.start
	if !s.CatchUp || in > -s.Interval {
		at = at.Add(max((in+s.Interval-1)/s.Interval, 1) * s.Interval)
	}
	if s.delegated == maxDelegated && at.Before(s.pausedUntil) {
		at = s.pausedUntil
	}
	return at, true
}

// Postpone moves a timer to the sweep's first fixed firing time after now.
func (s *Sweep[T]) Postpone(t *Timer[T], now time.Time) { s.Set(t, now.Add(1)) }

// Delegate postpones a timer whose work is done elsewhere. Call Done afterwards. The sweep pauses while too much of this
// work is unfinished.
func (s *Sweep[T]) Delegate(t *Timer[T], now time.Time) {
	s.Postpone(t, now)
	s.delegated, s.pausedUntil = s.delegated%maxDelegated+1, now.Add(maxPause) // once a pause has timed out, the count restarts at 1
}

// Done reports that the work of a delegated timer is finished.
func (s *Sweep[T]) Done() { s.delegated = max(s.delegated-1, 0) }

// Jump is called after the clock has jumped. It moves the schedule of the sweeps by the same duration.
func (s *Sweep[T]) Jump(by time.Duration) {
	if !s.start.IsZero() {
		s.start, s.pausedUntil = s.start.Add(by), s.pausedUntil.Add(by)
	}
}
