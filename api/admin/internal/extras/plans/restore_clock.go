package plans

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// maxClockSkew is how far the caller's clock may be ahead.
const maxClockSkew = time.Second

// latestValidTime returns the time after which a date is in the future. Call it after reading the events.
func latestValidTime() time.Time { return time.Now().Add(maxClockSkew) }

// earlier returns the earlier meaning of a time. The caller may have read it from its own clock, or from kcoord's history.
func (req *Restore) earlier(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(-req.Behind)
}

// warnOfClock returns a warning if the clocks differ so much that the operator would notice it in the plan for a time.
func (req *Restore) warnOfClock(t time.Time) []string {
	if t.IsZero() || req.Behind < maxClockSkew {
		return nil
	}
	return []string{fmt.Sprintf("kcoord's clock is %s behind that of this command, so the plan uses the time %s",
		req.Behind.Round(time.Second), inspect.FormatEventTime(req.earlier(t)))}
}

// byOwnClock returns the request without the difference of the clocks, if a bound of its range is the exact time of a change. Such a
// time comes from kcoord's own output.
func (h *manyHistories) byOwnClock(req *RestoreMany) *RestoreMany {
	if !slices.ContainsFunc(h.changes, func(c restore.GroupChange) bool { return c.At.Equal(req.Since) || c.At.Equal(req.Until) }) {
		return req
	}
	own := *req
	own.Each.Behind = 0
	return &own
}

// hasUnclearRange reports whether the clocks disagree about a change at either end of a range. Neither meaning is the safe one: an undo
// of too many changes can skip records, like an undo of too few.
func (h *manyHistories) hasUnclearRange(req *RestoreMany) bool {
	return req.Each.Behind >= maxClockSkew && slices.ContainsFunc(h.changes, func(c restore.GroupChange) bool {
		isNear := func(bound time.Time) bool { return !c.At.Before(req.Each.earlier(bound)) && !c.At.After(bound) }
		return c.IsSelected && (isNear(req.Since) || isNear(req.Until))
	})
}

const clockWentBack = "a clock has gone back, so kcoord cannot tell "

// checkIsLatest adds a risk if only a doubtful time makes a change the latest one.
func (p *restorePlanner) checkIsLatest(chosen *history.Event) {
	if !p.clock.MayBeTooLate(chosen.At) || p.isOrderKnown(chosen) {
		return
	}
	p.risks = append(p.risks, risk{
		cause:  fmt.Sprintf(clockWentBack+"which change of group %q is the latest", p.group),
		advice: fmt.Sprintf("choose one with `%s`", shell.Command("kcoord offsets undo %s --event TIME", p.group)),
	})
}

// isOrderKnown reports whether all later events must sort after an event. The log does not order the events of the two owners,
// and the watcher forgets the time of a deleted group.
func (p *restorePlanner) isOrderKnown(chosen *history.Event) bool {
	count := map[history.Kind]int{}
	for _, e := range p.Events {
		count[e.Kind]++
	}
	lives := count[history.GroupDeleted] + count[history.GroupExpired]
	if len(p.current) > 0 {
		lives++
	}
	hasOtherOwner := slices.ContainsFunc(p.Events, func(e history.Event) bool {
		return len(e.Changes) > 0 && e.IsOrdered() != chosen.IsOrdered()
	})
	if chosen.IsOrdered() {
		return !hasOtherOwner || (count[history.GivenBack] == 0 && lives <= 1)
	}
	return !hasOtherOwner && lives <= 1
}

// disorderAt returns a risk if the targets for a time rest on times that the log or a jump of the clock contradicts.
func (p *restorePlanner) disorderAt(at time.Time, targets map[entity.TopicPartition]restore.Target) (_ risk, isDisordered bool) {
	isDisordered = !p.clock.CanSplitAt(at) || p.isAheadOfCurrent(at, targets) || p.mayBeFromLater(at, targets)
	for _, t := range targets {
		isDisordered = isDisordered || p.clock.MayBeTooLate(t.KnownAt)
	}
	return risk{
		cause:  fmt.Sprintf(clockWentBack+"which offsets group %q had at %s", p.group, inspect.FormatEventTime(at)),
		advice: "use `kcoord offsets undo`, or " + byRecordTime,
	}, isDisordered
}

// mayBeFromLater reports whether a target may be from after its time, because a clock that was behind has dated it.
func (p *restorePlanner) mayBeFromLater(at time.Time, targets map[entity.TopicPartition]restore.Target) bool {
	lastEntry := map[entity.TopicPartition]time.Time{} // a later event can replace this date in Target.KnownAt
	for _, e := range p.Events {
		if e.At.Before(at) {
			for _, c := range e.Changes {
				lastEntry[entity.PartitionOf(c.Topic, c.Partition)] = e.At
			}
		}
	}
	for _, s := range p.setbacks {
		for tp, t := range targets {
			if s.MayBeAfter(lastEntry[tp], at) || s.MayBeAfter(t.Committed, at) {
				return true
			}
		}
	}
	return false
}

// isAheadOfCurrent reports whether a target is ahead of the current offset, although no event has followed it. Offsets go back
// only in events, so the target is older than its time says.
func (p *restorePlanner) isAheadOfCurrent(at time.Time, targets map[entity.TopicPartition]restore.Target) bool {
	unchanged := maps.Clone(targets)
	for _, e := range p.Events {
		switch {
		case e.At.Before(at), e.Kind == history.Progress:
		case e.EndsLostTime():
			return false
		default:
			for _, c := range e.Changes {
				delete(unchanged, entity.PartitionOf(c.Topic, c.Partition))
			}
		}
	}
	for tp, t := range unchanged {
		if now := p.current[tp]; now != nil && now.Offset < t.Offset {
			return p.isRecorded
		}
	}
	return false
}

// restsOnWrongTimes reports whether the choice of an undo of many groups may be wrong because a clock has gone back. The groups
// are in different logs, so only times can order their changes.
func (h *manyHistories) restsOnWrongTimes(req *RestoreMany, c restore.Choice) bool {
	if len(c.Batches) == 0 || req.Each.Moment == BeforeChange {
		return false
	}
	last := c.Batches[len(c.Batches)-1]
	if req.Since.IsZero() {
		hasRival := slices.ContainsFunc(h.changes, func(c restore.GroupChange) bool { return c.IsSelected && c.At.Before(last.First()) })
		return hasRival && h.clock.MayBeTooLate(last.First())
	}
	hasEnd := !req.Until.IsZero() && req.Until.Before(h.clock.Now)
	return !h.clock.CanSplitAt(req.since()) || (hasEnd && !h.clock.CanSplitAt(req.Until)) || last.Last().After(h.clock.Now)
}
