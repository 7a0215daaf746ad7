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

// maxClockSkew is how far the caller's clock may be ahead of kcoord's before the difference matters.
const maxClockSkew = time.Second

// latestValidTime returns the latest timestamp that does not count as being in the future. Call it after reading the events.
func latestValidTime() time.Time { return time.Now().Add(maxClockSkew) }

// earlier converts a time in the request from the caller's clock to kcoord's clock, which may be behind. The result is never
// later than t. If the caller has copied t from kcoord's history, t needs no conversion. But this method cannot tell where t came
// from, so it converts such a time too.
func (req *Restore) earlier(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(-req.Behind)
}

// warnOfClock returns a warning if kcoord's clock is noticeably behind the caller's. The warning names the time that the plan
// uses instead of t.
func (req *Restore) warnOfClock(t time.Time) []string {
	if t.IsZero() || req.Behind < maxClockSkew {
		return nil
	}
	return []string{fmt.Sprintf("kcoord's clock is %s behind that of this command, so the plan uses the time %s",
		req.Behind.Round(time.Second), inspect.FormatEventTime(req.earlier(t)))}
}

// byOwnClock checks whether Since or Until is the exact time of a change. Such a time was copied from kcoord's own output, so it
// needs no correction for the caller's clock. In that case, byOwnClock returns a copy of the request with the correction turned
// off. Otherwise it returns req.
func (h *manyHistories) byOwnClock(req *RestoreMany) *RestoreMany {
	if !slices.ContainsFunc(h.changes, func(c restore.GroupChange) bool { return c.At.Equal(req.Since) || c.At.Equal(req.Until) }) {
		return req
	}
	own := *req
	own.Each.Behind = 0
	return &own
}

// hasUnclearRange reports whether a change lies inside the requested time range by one clock, kcoord's or the caller's, and
// outside it by the other. Neither choice is safe: an undo can skip records if it reverses too many changes, and also if it
// reverses too few.
func (h *manyHistories) hasUnclearRange(req *RestoreMany) bool {
	return req.Each.Behind >= maxClockSkew && slices.ContainsFunc(h.changes, func(c restore.GroupChange) bool {
		isNear := func(bound time.Time) bool { return !c.At.Before(req.Each.earlier(bound)) && !c.At.After(bound) }
		return c.IsSelected && (isNear(req.Since) || isNear(req.Until))
	})
}

const clockWentBack = "a clock has gone back, so kcoord cannot tell "

// checkIsLatest adds a risk if the chosen change may only seem to be the latest one, because a clock has gone back.
func (p *restorePlanner) checkIsLatest(chosen *history.Event) {
	if !p.clock.MayBeTooLate(chosen.At) || p.isOrderKnown(chosen) {
		return
	}
	p.risks = append(p.risks, risk{
		cause:  fmt.Sprintf(clockWentBack+"which change of group %q is the latest", p.group),
		advice: fmt.Sprintf("choose one with `%s`", shell.Command("kcoord offsets undo %s --event TIME", p.group)),
	})
}

// isOrderKnown reports whether every event that happened after the chosen one is certain to sort after it. Two things can make
// the order uncertain. First, the log does not say whether an event at kcoord came before or after an event at the broker.
// Second, kcoord forgets the time of a group's latest event when the broker deletes the group, although a new group may get the
// same id.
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

// disorderAt returns a risk if the offsets chosen for a restore to a time depend on doubtful timestamps. A timestamp is doubtful
// if the order in the log or a jump of the clock contradicts it.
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

// mayBeFromLater reports whether an offset to restore may have been committed after the requested time. That can happen if its
// timestamp comes from a clock that was behind.
func (p *restorePlanner) mayBeFromLater(at time.Time, targets map[entity.TopicPartition]restore.Target) bool {
	lastEntry := map[entity.TopicPartition]time.Time{} // the time of each partition's last change before at; Target.KnownAt does not fit, because later events affect it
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

// isAheadOfCurrent detects a wrong timestamp. It reports whether an offset to restore is higher than the current offset, although
// the partition has had no event since the time at.
//
// In that case the offset has moved back. The history has an event for each backward move, so this move must have happened before
// at. The offset to restore is then older than its timestamp says.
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

// restsOnWrongTimes reports whether an undo of many groups may have chosen the wrong changes because a clock has gone back. The
// groups are in different logs, so only timestamps can order their changes.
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
