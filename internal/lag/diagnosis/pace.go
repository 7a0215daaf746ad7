package diagnosis

import "time"

// tolerance is the share of the arriving records by which a consumer may seem too slow.
const tolerance = 0.1

// fallsBehind reports whether kcoord has seen a record wait for the time Late, while consumers have read and the lag has grown.
func (f *Facts) fallsBehind(now time.Time) (does, isKnown bool) {
	switch {
	case !f.hasConsumers(now), f.Members == 0 && now.Sub(f.Committed) >= Late: // the lag always grows between two commits
		return false, true
	case !f.HasTrend:
		return false, false
	case f.Trend <= 0, float64(f.Trend) <= (tolerance+f.TrendPause)*float64(f.Arriving):
		return false, true
	case !f.isLate(f.Waited, now):
		return false, false
	case f.TrendSince.Before(later(f.arrival(f.Waited, now), f.Rebalanced, f.Past.Reset.At)): // a burst, a restart or a reset has added the lag
		return false, false
	}
	return true, true
}

// keepsPace reports whether only timestamps make the group late, while its history shows that it reads its lag in less than the time Late.
func (f *Facts) keepsPace(now time.Time) bool {
	if f.Past.Earlier.IsZero() || f.isLate(f.Waited, now) || !f.hasConsumers(now) || f.isStanding(now) {
		return false
	}
	perSecond := float64(f.Slowest.Offset-f.Past.EarlierOffset) / now.Sub(f.Past.Earlier).Seconds()
	return float64(f.Slowest.Records) < perSecond*Late.Seconds()
}

// risksExpiry reports whether late records are close to their deletion. If members commit, an old timestamp alone does not make a record late.
func (f *Facts) risksExpiry(now time.Time) bool {
	if f.Age < Late || !f.RecordRetention.EndsSoon(now) || f.keepsPace(now) {
		return false
	}
	membersCommit := f.Members > 0 && f.Committed.After(f.Rebalanced)
	return !membersCommit || f.isLate(f.Waited, now) || f.isStanding(now)
}
