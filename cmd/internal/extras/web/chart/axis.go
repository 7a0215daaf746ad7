// Package chart computes the geometry of the page's charts. Templates turn it into SVG.
//
// Positions are percentages of the drawing area, so a chart fills any width, and its text keeps its size. Times are in
// milliseconds since 1970.
package chart

import (
	"cmp"
	"fmt"
	"strconv"
	"time"
)

// Percent is a position or a length in a chart.
type Percent float64

func (p Percent) String() string { return strconv.FormatFloat(float64(p), 'f', 2, 64) + "%" }

// Axis is a range of time, from left to right.
type Axis struct {
	From, To int64
	Zone     *time.Location // the time zone of the labels; nil means UTC
}

func (a Axis) local(at int64) time.Time { return time.UnixMilli(at).In(cmp.Or(a.Zone, time.UTC)) }

func (a Axis) format(at int64) string { return Time(at, a.local(a.To)) }

// ZoneName names the zone of the ticks, such as "UTC+1".
func (a Axis) ZoneName() string { return offsetName(a.local(a.To)) }

// X returns the position of a time. Times outside the range are at its edges.
func (a Axis) X(at int64) Percent {
	return Percent(min(max(float64(at-a.From)/float64(max(a.To-a.From, 1)), 0), 1) * 100)
}

// Tick is a label of an axis.
type Tick struct {
	At    Percent
	Label string
}

const day = 24 * time.Hour

var timeSteps = []time.Duration{
	2 * time.Second, 5 * time.Second, 15 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute,
	30 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 12 * time.Hour, day, 2 * day, 5 * day, 15 * day, 60 * day,
}

// Ticks returns labels for round times. All labels use the UTC offset that the time zone has at the end of the range.
func (a Axis) Ticks() (ticks []Tick) {
	var step time.Duration
	for _, step = range timeSteps {
		if step.Milliseconds()*7 >= a.To-a.From {
			break
		}
	}
	_, seconds := a.local(a.To).Zone()
	offset := int64(seconds) * 1000
	for at := a.From - (a.From+offset)%step.Milliseconds(); at <= a.To; at += step.Milliseconds() {
		layout := "15:04"
		if step < time.Minute {
			layout = "15:04:05"
		} else if (at+offset)%day.Milliseconds() == 0 {
			layout = "Jan 2"
		}
		if x := a.X(at); x > 1 && x < 98 { // a label at the edge would be cut
			ticks = append(ticks, Tick{x, time.UnixMilli(at + offset).UTC().Format(layout)})
		}
	}
	return ticks
}

// Bar is a range of time in a chart.
type Bar struct {
	X, Width Percent
	Title    string
}

// Bar returns the bar between two times. It is wide enough to be seen.
func (a Axis) Bar(from, to int64) Bar {
	const minWidth = 0.2
	x := min(a.X(from), 100-minWidth)
	return Bar{X: x, Width: max(a.X(to)-x, minWidth), Title: a.format(from) + " to " + a.format(to)}
}

// Event is something to mark in a chart.
type Event struct {
	Since, At    int64 // Since is 0 if the event has no duration
	Label, Title string
}

// Mark is a vertical line or band.
type Mark struct {
	Bar
	Label       string // "" if there is no room
	IsLabelLeft bool
}

// Marks returns a mark for each event. If two labels would overlap, only the event that comes first in events keeps its label. If
// several marks have the same position, only the first one remains.
func (a Axis) Marks(events []Event) (marks []Mark) {
	const percentPerCharacter = 1.3 // a character's width, as a percentage of the chart; assumes the narrowest browser window in which the page shows all labels
	var labels [][2]Percent
	taken := map[int]bool{}
	for _, e := range events {
		m := Mark{Bar: a.Bar(e.At, e.At), Label: e.Label}
		if e.Since != 0 {
			m.Bar = a.Bar(e.Since, e.At)
		}
		if taken[int(m.X*3)] {
			continue
		}
		taken[int(m.X*3)], m.Title = true, e.Title
		width := Percent(len(e.Label)+2) * percentPerCharacter
		room := [2]Percent{m.X, m.X + width}
		if m.IsLabelLeft = m.X+width > 100; m.IsLabelLeft {
			room = [2]Percent{m.X - width, m.X}
		}
		for _, other := range labels {
			if room[0] < other[1] && other[0] < room[1] {
				m.Label = ""
			}
		}
		if m.Label != "" {
			labels = append(labels, room)
		}
		marks = append(marks, m)
	}
	return marks
}

// Seconds formats a duration with at most two units, such as "2 h 5 min".
func Seconds(s int64) string {
	units := []struct {
		seconds int64
		name    string
	}{{86400, "d"}, {3600, "h"}, {60, "min"}, {1, "s"}}
	for i, u := range units[:3] {
		if s < u.seconds {
			continue
		}
		if rest := s % u.seconds / units[i+1].seconds; rest > 0 && s < 10*u.seconds {
			return fmt.Sprintf("%d %s %d %s", s/u.seconds, u.name, rest, units[i+1].name)
		}
		return fmt.Sprintf("%d %s", s/u.seconds, u.name)
	}
	return fmt.Sprint(s, " s")
}
