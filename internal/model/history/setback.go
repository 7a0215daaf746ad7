package history

import "time"

// Setback is a period during which the clock may have been behind.
type Setback struct {
	From, To time.Time     // the range of dates that history entries got during the period
	By       time.Duration // how much too early these dates may be
	End      time.Time     // when the period ended, according to the correct clock
}

// MayBeAfter reports whether a history entry with this date may really have been written after the time at. Its date would then
// be too early, because the clock was behind.
func (s Setback) MayBeAfter(date, at time.Time) bool {
	isAffected := !date.Before(s.From) && !date.After(s.To)
	return isAffected && date.Before(at) && at.Sub(date) <= s.By && at.Before(s.End)
}
