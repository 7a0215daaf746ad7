package chart

import (
	"fmt"
	"time"
)

// Time formats a time in the zone of now, such as "Dec 26 11:33:57 UTC+1". The text always has the zone, because kcoord's
// commands read a time without one as UTC. It has the year if the time is far from now.
func Time(at int64, now time.Time) string {
	t, layout := time.UnixMilli(at).In(now.Location()), "Jan 2 15:04:05 "
	if age := now.Sub(t); age > 300*day || age < -time.Hour {
		layout = "Jan 2 2006 15:04:05 "
	}
	return t.Format(layout) + offsetName(t)
}

// offsetName names a zone by its offset. Abbreviations such as CST have several meanings.
func offsetName(t time.Time) string {
	_, seconds := t.Zone()
	sign, minutes := "+", seconds/60
	if minutes < 0 {
		sign, minutes = "-", -minutes
	}
	switch {
	case minutes == 0:
		return "UTC"
	case minutes%60 == 0:
		return fmt.Sprintf("UTC%s%d", sign, minutes/60)
	}
	return fmt.Sprintf("UTC%s%d:%02d", sign, minutes/60, minutes%60)
}
