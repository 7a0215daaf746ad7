package historystore

import "time"

// limits decide which history entries of a group or other entity a rewrite keeps. Times and durations are in milliseconds.
type limits struct {
	now    int64
	doubt  int64 // how far the clock may be ahead; subtracted from a sample's age, so that none is thinned too early
	expiry int64 // entries before this time have expired
	future int64 // entries after this time have a wrong date, and count as expired; 0: no limit
	grace  int64 // how long expired entries may wait for a rewrite
	share  int64 // the most disk space that the entity may take, in bytes
}

// limits returns the current limits on the age and the size of a history. share is the most disk space that one group or
// transactional id may take. Callers that need only the age limits pass 0.
func (k *Keeper) limits(share int64) limits {
	const minFuture = 24 * time.Hour // a margin, because a crash can make k.dates miss some minutes of a clock jump
	retention, now := k.config.Load().Retention, time.Now()
	earliest, latest := k.dates.Range(retention)
	forThinning, _ := k.dates.Range(hourlyAge)
	return limits{
		now:    now.UnixMilli(),
		doubt:  now.UnixMilli() - forThinning.UnixMilli(),
		expiry: earliest.Add(-retention).UnixMilli(),
		future: latest.Add(max(retention, minFuture)).UnixMilli(),
		grace:  retention.Milliseconds() / walksPerRetention,
		share:  share,
	}
}

func (l limits) isExpired(at int64) bool { return at < l.expiry || (l.future != 0 && at > l.future) }

// Expiry returns the date before which entries have expired.
func (k *Keeper) Expiry() time.Time { return time.UnixMilli(k.limits(0).expiry) }

// LatestDate returns an upper bound for the true current time, in case the clock is wrong now. It assumes that the clock was
// right at some recent moment. The argument within says how long ago that moment may be.
func (k *Keeper) LatestDate(within time.Duration) time.Time {
	_, latest := k.dates.Range(within)
	return latest
}
