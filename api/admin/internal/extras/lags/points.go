package lags

import (
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/history"
)

// A jump is a sudden change of offsets, such as a reset or a deletion. Only the latest maxJumps get points of their own.
const maxJumps = 20

// position is a committed offset.
type position struct {
	offset  int64
	topicID [16]byte // zero: unknown
}

// positions are the offsets of a group. Several points may share one map, so it must never be modified.
type positions map[timeline.Partition]position

// point is a time at which the offsets of a group are known. Times are in milliseconds since 1970.
type point struct {
	at      int64
	offsets positions
}

// plot chooses the points of a chart.
//
// The offsets of a busy group are unknown between two samples, and repeating the older sample would show a false lag. So plot
// adds points between events only where the offsets have not moved. The offsets count as unmoved if the next event shows the same
// values, or if the next sample is overdue.
type plot struct {
	since, until int64                // the time that the chart covers
	step         int64                // points between events lie at multiples of step, so that later calls ask the brokers about the same times
	spacing      func(at int64) int64 // the usual distance between the samples of a busy group
	isWatching   bool                 // kcoord watches the broker's groups, so a group's history continues after the group returns to the broker

	points  []point
	current point // the state after the latest event
	// isIdle means that no consumer has run since the latest reset.
	isIdle bool
}

// choose returns the chart's points for a list of events. The list may include events before and after the chart's time range.
func (p *plot) choose(events []history.Event) []point {
	var sampled []int64
	for _, e := range events {
		if e.Kind == history.Progress {
			sampled = append(sampled, e.At.UnixMilli())
		}
	}
	jumps, commits := -len(sampled), 0
	for _, e := range events {
		if !isAboutConsumers(e) {
			jumps++
		} else if e.Kind == history.Committed {
			commits++
		}
	}
	for _, e := range events {
		at := e.At.UnixMilli()
		if e.Kind == history.Committed {
			commits--
			if commits < maxJumps && p.addFirstStep(e) {
				continue
			}
		}
		if isAboutConsumers(e) {
			p.followConsumers(e, jumps < maxJumps)
			continue
		}
		before, after := apply(p.current.offsets, e)
		if e.Origin() == history.MovedToBroker && p.isWatching {
			after = before
		}
		if e.Kind == history.Taken && len(p.current.offsets) > 0 && p.isWatching { // the move from the broker to kcoord has not changed the offsets, so draw no jump
			before = after
		}
		if spacing := max(p.spacing(p.current.at), nearbyGap(sampled, at)); maps.EqualFunc(before, p.current.offsets, isSameOffset) {
			p.fill(at)
		} else if at-p.current.at > max(3*spacing, p.step) {
			p.fill(at - spacing)
		}
		if e.Kind != history.Progress {
			jumps--
		}
		switch n := len(p.points); {
		case e.Kind != history.Progress && jumps < maxJumps:
			p.add(point{at - 1, before})
			p.add(point{at, after})
		case n == 0, at/p.step > p.points[n-1].at/p.step, at == p.until:
			p.add(point{at, after})
		}
		isStill := p.isIdle && maps.EqualFunc(after, p.current.offsets, isSameOffset)
		p.current, p.isIdle = point{at, after}, e.Kind == history.Reset || isStill
	}
	p.fill(p.until + 1)
	return p.points
}

// isAboutConsumers reports whether an event shows the activity of consumers. The chart's other events are periodic samples of the
// offsets, or sudden changes such as resets.
func isAboutConsumers(e history.Event) bool {
	return e.Kind == history.Rebalanced || e.Kind == history.Committed
}

// addFirstStep draws a commit as a sudden change of the offsets, because the commit may in fact be a tool's reset. It adds one
// point just before the commit and one at its time. It adds nothing if an offset has moved between the previous event and the
// commit.
func (p *plot) addFirstStep(e history.Event) (isAdded bool) {
	before, after := apply(nil, e)
	if len(before) == 0 || !maps.EqualFunc(before, p.current.offsets, isSameOffset) {
		return false
	}
	at := e.At.UnixMilli()
	p.fill(at)
	p.add(point{at - 1, before})
	p.add(point{at, after})
	p.current, p.isIdle = point{at, after}, false
	return true
}

// followConsumers keeps the chart's offsets constant after a reset, until the first consumer joins or commits. Otherwise the
// chart would show the lag falling from the moment of the reset, before any consumer has run.
func (p *plot) followConsumers(e history.Event, needsPoint bool) {
	endsWithoutMembers := e.Rebalance != nil && e.Rebalance.MemberCount == 0
	if !p.isIdle || endsWithoutMembers {
		return
	}
	at := e.At.UnixMilli()
	p.fill(at)
	if needsPoint {
		p.add(point{at - 1, p.current.offsets})
	}
	p.current.at, p.isIdle = max(at-1, p.current.at), false
}

// nearbyGap returns the interval between the last two offset samples before a time, or else between the next two. The argument
// sampled has the times of the samples. The interval is longer than usual if the history was trimmed to its size limit, or if the
// query of the history has skipped samples.
func nearbyGap(sampled []int64, at int64) int64 {
	switch n, _ := slices.BinarySearch(sampled, at); {
	case n >= 2:
		return sampled[n-1] - sampled[n-2]
	case len(sampled) >= n+2:
		return sampled[n+1] - sampled[n]
	}
	return 0
}

func isSameOffset(a, b position) bool { return a.offset == b.offset }

// fill repeats the current offsets at each multiple of the step, up to but excluding the time next.
func (p *plot) fill(next int64) {
	for at := (max(p.current.at, p.since-1)/p.step + 1) * p.step; at < min(next, p.until+1) && len(p.current.offsets) > 0; at += p.step {
		p.add(point{at, p.current.offsets})
	}
}

func (p *plot) add(next point) {
	n := len(p.points)
	switch {
	case next.at < p.since, next.at > p.until, n == 0 && len(next.offsets) == 0:
	case n == 0 || next.at > p.points[n-1].at:
		p.points = append(p.points, next)
	case next.at == p.points[n-1].at:
		p.points[n-1] = next
	}
}

// offsetKinds are the kinds of events that contain offsets, or show when consumers have started.
var offsetKinds = []history.Kind{
	history.Progress, history.Reset, history.Rewind, history.OffsetsDeleted, history.OffsetsExpired, history.GroupDeleted,
	history.GroupExpired, history.Taken, history.GivenBack, history.Rebalanced, history.Committed,
}

// apply returns the offsets directly before and after an event.
func apply(last positions, e history.Event) (before, after positions) {
	before, after = positions{}, positions{}
	if e.Kind == history.Progress { // a sample has all partitions
		for _, c := range e.Changes {
			after.set(c, c.After)
		}
		return after, after
	}
	maps.Copy(before, last)
	maps.Copy(after, last)
	for _, c := range e.Changes {
		before.set(c, c.Before)
		after.set(c, c.After)
	}
	if slices.Contains([]history.Kind{history.GroupDeleted, history.GroupExpired, history.GivenBack}, e.Kind) {
		after = nil
	}
	return before, after
}

func (p positions) set(c history.Change, to history.Position) {
	if key := (timeline.Partition{Topic: c.Topic, Number: c.Partition}); to.Offset < 0 {
		delete(p, key)
	} else {
		p[key] = position{to.Offset, to.TopicID}
	}
}

// stepFor returns a step in milliseconds that divides a span into at most n parts. The step is 1, 2, 4, 8, ... seconds.
func stepFor(span, n int64) int64 {
	step := time.Second.Milliseconds()
	for step*n < span {
		step *= 2
	}
	return step
}
