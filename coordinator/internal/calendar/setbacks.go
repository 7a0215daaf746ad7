package calendar

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// Setbacks returns the periods in which timestamps may be too early, because the clock had jumped back. It assumes that the
// current clock is right.
func (c *Calendar) Setbacks() (found []history.Setback) {
	now, current := c.read()
	// The loop below updates these values for each jump. They describe the clock as it ran after that jump, in milliseconds.
	var (
		behind   int64 // how far that clock is behind the current one
		stops    int64 // the part of behind that may be downtime
		back     int64 // how far that clock is behind the most advanced of all earlier clocks
		previous int64 // the date just after the previous jump, on the clock of that time
	)
	for _, j := range current.jumps {
		behind, stops = behind+j.by, stops+j.stop
	}
	for i, j := range slices.Backward(current.jumps) {
		behind, stops, back = behind-j.by, stops-j.stop, max(back-j.by, 0)
		began := j.at - behind
		if left := time.UnixMilli(began - j.by); j.by < 0 && left.Before(now) { // the clock jumped back, and has since reached its old date again
			found = append(found, history.Setback{From: time.UnixMilli(max(began, previous)), To: left, By: duration(-j.by), End: left})
		}
		if back > 0 && behind > 0 { // later jumps have corrected the clock
			end, by := current.jumps[i-1].at, behind
			if duration(behind-back) > maxStop { // the later jumps went forward much further than the clock had gone back, so the excess may be downtime
				by = max(back, behind-stops)
			}
			found = append(found, history.Setback{
				From: time.UnixMilli(began), To: time.UnixMilli(end - behind).Add(storeInterval), By: duration(by), End: time.UnixMilli(end),
			})
		}
		previous = began
	}
	return found
}
