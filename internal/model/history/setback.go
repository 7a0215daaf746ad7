package history

import "time"

// Setback is a time during which the clock may have been behind.
type Setback struct {
	From, To time.Time     // the dates that entries got
	By       time.Duration // how much too early these dates may be
	End      time.Time     // its end on the right clock
}

// MayBeAfter reports whether an entry may be from after a time, although its date is earlier.
func (s Setback) MayBeAfter(date, at time.Time) bool {
	isAffected := !date.Before(s.From) && !date.After(s.To)
	return isAffected && date.Before(at) && at.Sub(date) <= s.By && at.Before(s.End)
}
