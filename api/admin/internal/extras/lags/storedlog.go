package lags

import (
	"math"
	"slices"

	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
)

// storedLog holds the history's samples of one partition's log. Its three lists have one item for each sample. The times and the
// end offsets are in ascending order.
type storedLog struct {
	topicID             [16]byte
	times, starts, ends []int64
}

// storedLogs has one storedLog for each incarnation of a partition's log, oldest first. A new incarnation begins when the topic
// is recreated, or when a truncation lowers the end offset.
type storedLogs []*storedLog

func storedLogsOf(samples []history.LogSample, partition int32) (all storedLogs) {
	var l *storedLog
	for _, s := range samples {
		if partition < 0 || int(partition) >= len(s.Ends) || s.Ends[partition] == history.None {
			continue
		}
		if l == nil || restore.IsOtherTopic(l.topicID, s.TopicID) || s.Ends[partition] < l.lastEnd() {
			l = &storedLog{topicID: s.TopicID}
			all = append(all, l)
		}
		l.times = append(l.times, s.At)
		l.starts = append(l.starts, s.Starts[partition])
		l.ends = append(l.ends, s.Ends[partition])
	}
	return all
}

func (l *storedLog) lastEnd() int64 { return l.ends[len(l.ends)-1] }

// storedLag describes a partition at one point of a chart, as far as the stored samples show it.
type storedLag struct {
	// isFormer means that the topic may have been created again or truncated since this point of the chart. The brokers then
	// cannot tell which end offset the partition had at that point.
	isFormer bool
	// isKnown means that the fields below are valid.
	isKnown   bool
	start     int64 // the log start offset in the sample before the point
	low, high int64 // the end offsets in the stored samples just before and just after this point of the chart
	end       int64 // the estimated end offset at the point, between low and high
	age       int64 // the age of the first unread record, in milliseconds
	hasAge    bool
}

// total returns the lag of an offset if the partition's end offset is end, which must be between s.low and s.high.
func (s storedLag) total(offset, end int64) lag.Total {
	records := end - max(offset, s.start)
	return lag.Measured(records, s.age, s.hasAge && records > 1) // a lag of 1 gets no age, because that one record may be a transaction marker, which no consumer reads
}

// lagAt returns the lag of a position at a time, from the stored samples around that time. The function spacing returns the usual
// interval between samples.
func (all storedLogs) lagAt(at int64, o position, spacing func(at int64) int64) (s storedLag) {
	for _, l := range all {
		if l.times[0] <= at && at <= l.times[len(l.times)-1] && !restore.IsOtherTopic(o.topicID, l.topicID) {
			s = l.lagAt(at, o.offset, spacing)
		}
	}
	if last := len(all) - 1; last > 0 && at < all[last].times[0] {
		s.isFormer = restore.IdentityOf(o.topicID, all[last].topicID) != restore.SameTopic
	}
	return s
}

// lagAt returns the lag of an offset at a time, from the stored samples around that time.
//
// REQUIRES: the time is neither before the first sample nor after the last one.
func (l *storedLog) lagAt(at, offset int64, spacing func(at int64) int64) storedLag {
	after, isExact := slices.BinarySearch(l.times, at)
	before := after
	if !isExact {
		before--
	}
	s := storedLag{isKnown: true, start: l.starts[before], low: l.ends[before], high: l.ends[after], end: l.ends[before]}
	switch {
	case offset > l.lastEnd() && offset != unsubscribed:
		return storedLag{}
	case s.low == s.high, offset >= s.high:
	case l.followsHole(after, spacing):
		return storedLag{}
	case offset != s.low: // at offset s.low the group had read everything, and the next records may be newer than the time at, so do not interpolate
		s.end = interpolate(at, l.times[before], l.times[after], s.low, s.high)
	}
	if first := max(offset, s.start); first < s.high {
		if i, _ := slices.BinarySearch(l.ends, first+1); i > 0 && !l.followsHole(i, spacing) {
			arrival := interpolate(first+1, l.ends[i-1], l.ends[i], l.times[i-1], l.times[i])
			s.age, s.hasAge = max(at-arrival, 0), true
		}
	}
	return s
}

// followsHole reports whether samples are missing just before sample i. It compares the gap with the usual interval, and also
// with the intervals between earlier samples. The second comparison is needed because all intervals are longer than usual in a
// large cluster, or after the history was trimmed.
func (l *storedLog) followsHole(i int, spacing func(at int64) int64) bool {
	usual := max(spacing(l.times[i-1]), minLogInterval.Milliseconds())
	if i >= 3 {
		usual = max(usual, min(l.times[i-1]-l.times[i-2], l.times[i-2]-l.times[i-3]))
	}
	return l.times[i]-l.times[i-1] > 3*usual
}

// interpolate returns the value at x of the line from (x0, y0) to (x1, y1).
func interpolate(x, x0, x1, y0, y1 int64) int64 {
	return y0 + int64(math.Round(float64(x-x0)*float64(y1-y0)/float64(x1-x0)))
}
