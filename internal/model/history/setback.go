package history

import "time"

// Setback is a period during which the clock may have been behind, so that history entries may have got timestamps that are too
// early.
type Setback struct {
	From, To time.Time     // the range of the timestamps that history entries got during the period
	By       time.Duration // how far the clock may have been behind
	End      time.Time     // when the period ended, according to the correct clock
}

// MayBeAfter compares a history entry's timestamp (the argument date) with the time at. It reports whether the entry may have
// been written after that time although its timestamp is earlier, because the clock was behind.
func (s Setback) MayBeAfter(date, at time.Time) bool {
	isAffected := !date.Before(s.From) && !date.After(s.To)
	return isAffected && date.Before(at) && at.Sub(date) <= s.By && at.Before(s.End)
}
