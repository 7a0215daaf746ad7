package diagnosis

import (
	"math"
	"time"
)

// tolerance is a margin for measuring errors. Consumers count as too slow only if the lag grows by more than this fraction of the
// arriving records.
const tolerance = 0.1

// fallsBehind reports whether a group's consumers are running, but are too slow. That requires a growing lag, and a record that
// kcoord has seen waiting for too long.
func (f *Facts) fallsBehind(now time.Time) (does, isKnown bool) {
	switch {
	case !f.hasConsumers(now), f.Members == 0 && now.Sub(f.Committed) >= Late: // the lag always grows between two commits, so after a long pause its growth proves nothing
		return false, true
	case !f.HasTrend:
		return false, false
	case f.Trend <= 0, float64(f.Trend) <= (tolerance+f.TrendPause)*float64(f.Arriving):
		return false, true
	case !f.isLate(f.Waited, now):
		return false, false
	case f.TrendSince.Before(later(f.arrival(f.Waited, now), f.Rebalanced, f.Past.Reset.At, f.Past.ToolCommit)): // a burst, a restart or a reset during the trend's period may explain the growth
		return false, false
	}
	return true, true
}

// keepsPace reports whether a group keeps up, although the old timestamps of its records make it seem late. The group must be
// fast enough: at its recent speed, it must need less time than Late to read all waiting records of its slowest partition.
func (f *Facts) keepsPace(now time.Time) bool {
	if f.Past.Earlier.IsZero() || f.isLate(f.Waited, now) || !f.hasConsumers(now) || f.isStanding(now) {
		return false
	}
	perSecond := float64(f.Slowest.Offset-f.Past.EarlierOffset) / now.Sub(f.Past.Earlier).Seconds()
	return float64(f.Slowest.Records) < perSecond*Late.Seconds()
}

// risksExpiry reports whether retention will soon delete records that a late group has not read. While the group's members are
// committing, a record's old timestamp is not enough evidence. kcoord must then also have seen a record wait too long, or the
// committed offset must have stopped moving.
func (f *Facts) risksExpiry(now time.Time) bool {
	if f.Age < Late || !f.RecordRetention.EndsSoon(now) {
		return false
	}
	strict := *f
	strict.LateAfter = 0 // the broker deletes records regardless of the group's own threshold
	if strict.keepsPace(now) {
		return false
	}
	membersCommit := f.Members > 0 && f.Committed.After(f.Rebalanced)
	return !membersCommit || strict.isLate(f.Waited, now) || strict.isStanding(now)
}

// CatchUp estimates how long a lagging group needs to catch up. There is an estimate only while the committed offsets advance
// faster than new records arrive. If the lag falls because of a reset or retention, there is no estimate.
func CatchUp(f *Facts, now time.Time) (_ time.Duration, isKnown bool) {
	const longest = 30 * 24 * time.Hour
	stands := earlier(f.Slowest.Committed, f.Past.StillSince)
	switch {
	case f.IsIgnored, f.Age < Late, !f.hasConsumers(now):
		return 0, false
	case f.Unjudged != "", f.IsPastUnread, f.Lost > 0, f.Uncommitted+f.BeyondEnd+f.WithoutEnd > 0:
		return 0, false
	case !f.HasTrend, f.Trend >= 0, f.Advance <= 0, f.TrendSince.Before(later(f.Past.Reset.At, f.Past.ToolCommit)):
		return 0, false
	case !stands.IsZero() && now.Sub(stands) >= Late:
		return 0, false
	}
	// The first commit in the trend's period may cover records that were read before that period.
	reading, arriving := f.Advance/max(1-f.TrendPause, 1), max(f.Advance+float64(f.Trend), 0)
	gain := reading - arriving
	if gain <= tolerance*arriving || float64(f.Records) > gain*longest.Minutes() {
		return 0, false
	}
	const maxSkew = 3
	minutes, slowest := float64(f.Records)/gain, f.MinutesOfSlowestPartition
	switch {
	case math.IsInf(slowest, 1):
		return 0, false
	case f.Members == 1: // a single member reads the slowest partition faster once the other partitions are done
	case slowest > maxSkew*minutes: // no estimate: the time would depend too much on which partitions share a consumer
		return 0, false
	default:
		minutes = max(minutes, slowest)
	}
	return time.Duration(minutes * float64(time.Minute)), true
}

// isGaining reports whether the group's committed offsets advance clearly faster than new records arrive.
func (f *Facts) isGaining() bool {
	return f.HasTrend && f.Advance > 0 && -float64(f.Trend) > tolerance*f.Advance
}
