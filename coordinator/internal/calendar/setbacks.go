package calendar

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/history"
)

// Setbacks returns the times whose dates may be too early, because the clock had gone back. The current clock counts as right.
func (c *Calendar) Setbacks() (found []history.Setback) {
	now, current := c.read()
	// The clock after a jump is behind the current one by behind, and behind the furthest earlier one by back.
	var behind, back, previous int64
	for _, j := range current.jumps {
		behind += j.by
	}
	for i, j := range slices.Backward(current.jumps) {
		behind, back = behind-j.by, max(back-j.by, 0)
		began := j.at - behind
		if left := time.UnixMilli(began - j.by); j.by < 0 && left.Before(now) { // the clock has passed these dates twice
			found = append(found, history.Setback{From: time.UnixMilli(max(began, previous)), To: left, By: duration(-j.by), End: left})
		}
		if back > 0 && behind > 0 { // later jumps have corrected the clock
			end, by := current.jumps[i-1].at, behind
			if duration(behind-back) > maxStop { // the rest is a long stop
				by = back
			}
			found = append(found, history.Setback{
				From: time.UnixMilli(began), To: time.UnixMilli(end - behind).Add(storeInterval), By: duration(by), End: time.UnixMilli(end),
			})
		}
		previous = began
	}
	return found
}
