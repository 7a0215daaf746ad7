package history

import "time"

// Setback is a time during which the clock may have been behind.
type Setback struct {
	From, To time.Time     // the dates that entries got
	By       time.Duration // how much too early these dates may be
	End      time.Time     // its end on the right clock
}

// MayBeAfter reports whether a history entry with this date may really have been written after the time at. Its date would then
// be too early, because the clock was behind.
func (s Setback) MayBeAfter(date, at time.Time) bool {
	isAffected := !date.Before(s.From) && !date.After(s.To)
	return isAffected && date.Before(at) && at.Sub(date) <= s.By && at.Before(s.End)
}
