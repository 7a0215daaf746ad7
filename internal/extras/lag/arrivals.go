package lag

import (
	"slices"
	"sort"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
)

// arrivalStep and keepArrivals are durations in milliseconds.
const (
	// arrivalStep is the precision to which recent arrivals are kept.
	arrivalStep = 5_000
	// keepArrivals is how long the arrival times of a partition are kept after its end offset was last read.
	keepArrivals = 10 * 60_000
)

// arrivals estimates when the records of a partition have arrived, by tracking the partition's end offset from one lag
// computation to the next. The records' timestamps cannot tell that, because producers choose them. Times are in milliseconds
// since 1970.
type arrivals struct {
	topicID [16]byte
	askedAt int64     // the latest end offset was read at this time or later
	spans   []arrival // oldest first; never modified, because snapshots share the slice
}

// arrival is a span of offsets, with the earliest and the latest time at which its records may have arrived. The span begins
// where the previous one ends.
type arrival struct {
	end   int64
	after int64 // the earliest possible time; 0: the first computation already found the records
	by    int64 // the latest possible time
}

// with returns the arrivals, updated with a partition's range that was read between askedAt and now. It discards the earlier
// arrivals if the topic was created again, or its log was truncated.
func (a arrivals) with(r Range, askedAt, now int64) arrivals {
	next := arrivals{r.TopicID, askedAt, a.spans}
	switch n := len(a.spans); {
	case n == 0, a.topicID != r.TopicID, r.End < a.spans[n-1].end:
		next.spans = []arrival{{end: r.End, by: now}}
	case r.End > a.spans[n-1].end:
		next.spans = append(thinned(a.spans, now), arrival{r.End, a.askedAt, now})
	}
	return next
}

// thinned returns a copy of spans in which neighboring spans are merged. The older a span is, the more time it may cover. So a
// month of arrivals needs only a few dozen spans.
func thinned(spans []arrival, now int64) []arrival {
	kept := append(make([]arrival, 0, len(spans)+1), spans[0])
	for _, s := range spans[1:] {
		longest := int64(arrivalStep)
		if age := now - s.by; age >= diagnosis.Late.Milliseconds() {
			longest = age
		}
		if last := &kept[len(kept)-1]; last.after > 0 && s.by-last.after <= longest {
			last.end, last.by = s.end, s.by
		} else {
			kept = append(kept, s)
		}
	}
	return kept
}

// of returns the span that contains an offset. If the offset is beyond all spans, it returns the last one.
func (a *arrivals) of(offset int64) arrival {
	return a.spans[sort.Search(len(a.spans)-1, func(i int) bool { return a.spans[i].end > offset })]
}

// perMinute returns the recent rate of arrivals.
func (a *arrivals) perMinute(now int64) int64 {
	from := a.spans[0]
	for _, s := range slices.Backward(a.spans) {
		if now-s.by >= trendStep {
			from = s
			break
		}
	}
	return (a.spans[len(a.spans)-1].end - from.end) * 60_000 / max(now-from.by, 1)
}

// followArrivals takes each partition's arrival times from the previous computation, and extends them to the partition's current
// end offset.
func (c *computation) followArrivals(previous map[timeline.Partition]arrivals) {
	c.arrivals = make(map[timeline.Partition]arrivals, len(previous))
	for p, a := range previous {
		if c.now-a.askedAt < keepArrivals {
			c.arrivals[p] = a
		}
	}
	for topic, logs := range c.logs {
		for number, l := range logs {
			if l != nil {
				p := timeline.Partition{Topic: c.topics[topic], Number: int32(number)}
				l.arrivals = previous[p].with(l.Range, millis(c.Began), c.now)
				c.arrivals[p] = l.arrivals
			}
		}
	}
}

// wait says how long the first record after a group's offset has waited, in milliseconds.
type wait struct {
	record    int64 // the record's offset, or that of a marker before it
	seen      int64 // the time since a computation first found the record; it has waited at least this long
	likely    int64 // the best estimate: the age by the record's timestamp if that fits the arrival time, and otherwise seen
	isBounded bool  // the record arrived while kcoord was tracking the partition, so its wait also has an upper bound
}

// waitOf estimates how long the first unread record has waited. The argument age comes from the record's timestamp, and may be
// unknownAge. waitOf uses that age only if it agrees with the time at which kcoord saw the record arrive.
//
// REQUIRES: the group has lag in this log.
func (l *log) waitOf(records timeline.Waiting, age, now int64) wait {
	span := l.arrivals.of(records.First)
	if !records.IsRecord { // First may be a transaction marker that is much older than the record after it
		span.by = l.arrivals.of(records.First + 1).by
	}
	shortest, longest := now-span.by, now-span.after
	w := wait{record: records.First, seen: shortest, likely: shortest, isBounded: span.after > 0}
	if agreesWithArrival := shortest <= age && age <= longest; agreesWithArrival {
		w.likely = age
	}
	return w
}
