package lag

import (
	"iter"
	"time"
)

const (
	// trendStep is the least distance in milliseconds between the two earlier lags that a group keeps. The trend begins
	// at the older one, so it spans several of a consumer's commits.
	trendStep = 30_000
	// minTrend is the shortest span of a trend, in milliseconds.
	minTrend = 10_000
)

// Group is the lag of a group. Its Total includes the partitions whose lag is known.
type Group struct {
	ID string
	Total
	// These fields count the partitions whose lag is not fully known.
	Uncommitted int // they have records and the group reads their topic, but they have no committed offset
	BeyondEnd   int // the committed offset is higher than their end
	WithoutEnd  int // a broker has not reported their range
	WithoutAge  int // records wait, but their age is unknown

	// Times are in milliseconds since 1970.
	now              int64
	rebalancingSince int64 // 0: no rebalance runs
	oldest           int64 // the fingerprint of the offset with the highest age
	stillSince       int64 // when that offset last moved, or later
	old, older       sample

	// For each topic: its index in names, its Total, the number of uncommitted partitions, the size of its partitions in
	// bytes, and the partitions. Then the value end.
	topics varints
	names  []string
}

func (g *Group) hasUnknown() bool { return g.Uncommitted+g.BeyondEnd+g.WithoutEnd+g.WithoutAge > 0 }

// sample is an earlier lag.
type sample struct{ at, records int64 }

// follow continues the trend of the previous computation. The argument active is Scanned.Active, or 0.
func (g *Group) follow(previous Group, active int64) {
	current := sample{g.now, g.records}
	g.old, g.older, g.stillSince = current, current, g.now
	if active > 0 {
		g.stillSince = min(active, g.now)
	}
	if previous.partitions != g.partitions || previous.now == 0 { // a change of the sum would be no trend
		return
	}
	if g.old, g.older = previous.old, previous.older; g.now-g.old.at >= trendStep {
		g.old, g.older = current, g.old
	}
	if active > 0 && previous.oldest == g.oldest && previous.records > 0 {
		g.stillSince = min(g.stillSince, previous.stillSince)
	}
}

// appendTo appends the numbers that shard.group reads.
func (g *Group) appendTo(v *varints) {
	g.Total.appendTo(v)
	v.add(int64(g.Uncommitted), int64(g.BeyondEnd), int64(g.WithoutEnd), int64(g.WithoutAge), g.rebalancingSince,
		g.oldest, g.now-g.stillSince, g.now-g.old.at, g.old.records-g.records, g.now-g.older.at, g.older.records-g.records)
}

func (s shard) group(p position, names []string) Group {
	r, g := varints(s.data[p.at:]), Group{ID: p.id, now: s.now, names: names}
	g.Total = readTotal(&r)
	g.Uncommitted, g.BeyondEnd, g.WithoutEnd, g.WithoutAge = int(r.next()), int(r.next()), int(r.next()), int(r.next())
	g.rebalancingSince, g.oldest, g.stillSince = r.next(), r.next(), s.now-r.next()
	g.old = sample{s.now - r.next(), g.records + r.next()}
	g.older = sample{s.now - r.next(), g.records + r.next()}
	g.topics = r
	return g
}

// Change returns the change of the lag in records per minute. The result is false if it was not observed for long enough.
func (g *Group) Change() (perMinute int64, isKnown bool) {
	span := g.now - g.older.at
	if g.partitions == 0 || span < minTrend {
		return 0, false
	}
	return int64(float64(g.records-g.older.records) * 60_000 / float64(span)), true
}

// Stalled returns how long the group's oldest offset has certainly not moved although it had members, and a record
// was waiting.
func (g *Group) Stalled() time.Duration {
	return time.Duration(max(min(g.now-g.stillSince, g.age), 0)) * time.Millisecond
}

// Rebalancing returns how long the group's rebalance has run, or 0.
func (g *Group) Rebalancing() time.Duration {
	if g.rebalancingSince == 0 {
		return 0
	}
	return time.Duration(g.now-g.rebalancingSince) * time.Millisecond
}

// At returns the time at which the durations end.
func (g *Group) At() time.Time { return time.UnixMilli(g.now) }

// Topics returns the topics in which at least one partition has a known lag.
func (g *Group) Topics() iter.Seq[Topic] {
	return func(yield func(Topic) bool) {
		for t := range g.allTopics {
			if t.partitions > 0 && !yield(t) {
				return
			}
		}
	}
}

// Unread returns the topics in which the group lags, or has a partition with records but no offset.
func (g *Group) Unread() iter.Seq[string] {
	return func(yield func(string) bool) {
		for t := range g.allTopics {
			if (t.records > 0 || t.uncommitted > 0) && !yield(t.Name) {
				return
			}
		}
	}
}

func (g *Group) allTopics(yield func(Topic) bool) {
	r := g.topics
	for i := r.next(); i != end; i = r.next() {
		t := Topic{Name: g.names[i], Total: readTotal(&r), uncommitted: r.next()}
		size := r.next()
		t.data, r = r[:size], r[size:]
		if !yield(t) {
			return
		}
	}
}

// Topic is the lag of a group in a topic.
type Topic struct {
	Name string
	Total

	uncommitted int64
	data        varints // for each partition its number, lag and age
}

// Partitions returns the number and the lag of each partition, without its lost records. It returns none without
// Cache.KeepPartitions.
func (t Topic) Partitions() iter.Seq2[int32, Total] {
	return func(yield func(int32, Total) bool) {
		for r := t.data; len(r) > 0; {
			if !yield(int32(r.next()), Total{partitions: 1, records: r.next(), age: r.next()}) {
				return
			}
		}
	}
}
