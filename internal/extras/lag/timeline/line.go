package timeline

import (
	"cmp"
	"math"
	"slices"
)

const (
	// youth is a margin in milliseconds. The allowed error of a record's age is Finder.Precision times (age + youth). Without the
	// margin, an age near 0 would allow no error at all.
	youth = 10_000
	// maxSkew is how far a producer's clock may be ahead.
	maxSkew = 60_000
	// earliest is the lowest real timestamp. Records without one have 0 or -1.
	earliest = 1
	// firstGuess is an age in milliseconds. A search by time tries this age before it tries the start of the log, because the
	// start may be in slow, remote storage.
	firstGuess = 3_600_000
	// maxSpare is how many unneeded entries a Line keeps in each of Line.knots and Line.readings.
	maxSpare = 32
)

// Line has the known timestamps of one partition. It does not change after Find has returned it.
type Line struct {
	log       Log
	now       int64   // the time of the query that created the Line
	precision float64 // Finder.Precision

	first    int64     // no record before this offset has a timestamp
	knots    []knot    // sorted by offset; their low and high bounds ascend too
	readings []reading // sorted by offset
	deniedAt int64     // when the latest read was refused; 0: it was not
}

// knot gives a lower and an upper bound, both inclusive, for the time of an offset. The time of an offset is the highest
// timestamp of all records up to that offset.
type knot struct{ offset, low, high int64 }

// MayWait reports whether the partition may have a record to consume at or after offset, and before end.
func (l *Line) MayWait(offset, end int64) bool {
	r := l.reading(offset)
	return r.next < end || r.untimed > 0
}

// FirstWaiting returns the fields First and IsRecord of Waiting.
func (l *Line) FirstWaiting(offset int64) (first int64, isRecord bool) {
	w := l.Waiting(offset, l.now)
	return w.First, w.IsRecord
}

// Waiting describes the records that a consumer at some offset has yet to read.
type Waiting struct {
	First    int64 // the lowest offset at which a record may wait
	Age      int64 // as Line.Age returns it
	HasAge   bool
	IsRecord bool // a read has found a record at First
}

// Waiting describes the records that a consumer at offset has yet to read, with the age that they had at the time at. It runs for
// each offset of each group, so it calls Line.reading only once.
func (l *Line) Waiting(offset, at int64) Waiting {
	r := l.reading(offset)
	w := Waiting{First: r.next, IsRecord: r.time != 0}
	if r.untimed > 0 { // r.next is already past the first waiting record, which has no usable timestamp
		w = Waiting{First: max(offset, l.log.Start)}
	}
	w.Age, w.HasAge = l.ageOf(&r, at)
	return w
}

// Lost returns how many offsets at or after the given one were deleted. It leaves out the offsets that are known to be markers or
// aborted records. The result hasRecord is true if at least one deleted offset is known to be a record that the group should have
// read.
func (l *Line) Lost(offset int64) (offsets int64, hasRecord bool) {
	r := l.reading(offset)
	return r.lost, r.hasLostRecord
}

// IsDenied reports whether kcoord's account lacks the right to read the partition. The Line's ages are then estimates.
func (l *Line) IsDenied() bool { return l.deniedAt != 0 }

// Age returns how old the first waiting record at or after offset was at the given time. The age is 0 if there is no such record.
// isKnown is false if the age is unknown, or less precise than the Finder demands.
func (l *Line) Age(offset, at int64) (millis int64, isKnown bool) {
	r := l.reading(offset)
	return l.ageOf(&r, at)
}

func (l *Line) ageOf(r *reading, at int64) (millis int64, isKnown bool) {
	offset := max(r.next, l.first)
	switch {
	case r.next >= l.log.End && r.untimed == 0:
		return 0, true
	case r.time != 0:
		return max(at-r.time, 0), true
	case r.untimed > 0, offset >= l.log.End:
		return 0, false
	}
	before, after := l.around(offset)
	low, high := before.low, min(after.high, at)
	switch {
	case low < earliest, low > l.now+maxSkew, !l.isPrecise(low, high, at):
		return 0, false
	case low >= high:
		return max(at-low, 0), true
	case before.offset == after.offset:
		return at - (low+high)/2, true
	}
	share := float64(offset-before.offset) / float64(after.offset-before.offset)
	return at - low - int64(share*float64(high-low)), true
}

// EndAt returns the end offset that the partition had at the given time. If the records of that time have been deleted, it
// returns the start offset of the log.
func (l *Line) EndAt(at int64) (end int64, isKnown bool) {
	k, isKnown := l.firstAt(at)
	return k.offset, isKnown && k.low <= l.now+maxSkew
}

// firstAt returns the first record at or after a time, or the end of the log.
func (l *Line) firstAt(at int64) (_ knot, isKnown bool) {
	i, first := l.firstFrom(at), knot{offset: l.log.End}
	if i < len(l.knots) && l.knots[i].offset < l.log.End {
		first = l.knots[i]
	}
	if first.offset <= max(l.log.Start, l.first) {
		return first, true
	}
	_, previous := l.around(first.offset - 1)
	return first, previous.high < at
}

// firstFrom returns the index of the first entry in l.knots whose time is certainly at or after the argument at.
func (l *Line) firstFrom(at int64) int {
	i, _ := slices.BinarySearchFunc(l.knots, at, func(k knot, at int64) int { return cmp.Compare(k.low, at) })
	return i
}

// index returns the index of the first knot at or after an offset. It runs for each offset of each group, so it avoids
// the callback of slices.BinarySearchFunc.
func (l *Line) index(offset int64) int {
	from, to := 0, len(l.knots)
	for from < to {
		if middle := (from + to) / 2; l.knots[middle].offset < offset {
			from = middle + 1
		} else {
			to = middle
		}
	}
	return from
}

// around returns the two entries of l.knots that enclose an offset: the last one at or before it, and the first one at or after
// it.
func (l *Line) around(offset int64) (before, after knot) {
	i, after := l.index(offset), knot{offset: l.log.End, high: math.MaxInt64}
	if i < len(l.knots) {
		after = l.knots[i]
	}
	if after.offset == offset {
		return after, after
	} else if i > 0 {
		before = l.knots[i-1]
	}
	return before, after
}

// isPrecise reports whether a timestamp between low and high is known precisely enough to compute a record's age at the time at.
func (l *Line) isPrecise(low, high, at int64) bool {
	return float64(high-low) <= l.precision*float64(at-high+youth)
}

// split returns the timestamp for the next search by time. A record's timestamp is known to be between low and high, and split
// chooses the search that narrows this range the most. The second result is false if no search is needed.
func (l *Line) split(low, high, at int64) (int64, bool) {
	high = min(high, at)
	switch {
	case low < earliest && high > at-firstGuess:
		return max(at-firstGuess, earliest), true
	case low < earliest:
		return earliest, high >= earliest
	case l.isPrecise(low, high, at):
		return 0, false
	}
	age := math.Sqrt(float64(at-low+youth)*float64(at-high+youth)) - youth
	return min(max(at-int64(age), low+1), high), true
}

// learn adds the result of a search by time to l.knots. The search has found the record r, so all records before r are older than
// the time asked.
func (l *Line) learn(asked int64, r Record) {
	if r.Offset < 0 {
		l.add(knot{l.log.End - 1, 0, asked - 1})
		return
	}
	if asked == earliest {
		l.first = r.Offset
	} else {
		l.add(knot{r.Offset - 1, 0, asked - 1})
	}
	l.add(knot{r.Offset, r.Timestamp, r.Timestamp})
}

// add adds k to l.knots. If k contradicts the known timestamps, the partition's log has changed, so add keeps only k.
func (l *Line) add(k knot) {
	if k.offset < l.log.Start {
		return
	}
	before, after := l.around(k.offset)
	if before.low > k.high || after.high < k.low {
		l.knots = []knot{k}
		return
	}
	k.low, k.high = max(k.low, before.low), min(k.high, after.high)
	i := l.index(k.offset)
	if i == len(l.knots) || l.knots[i].offset != k.offset {
		l.knots = slices.Insert(l.knots, i, k)
	}
	l.knots[i] = k
	for j := i - 1; j >= 0 && l.knots[j].high > k.high; j-- {
		l.knots[j].high = k.high
	}
	for j := i + 1; j < len(l.knots) && l.knots[j].low < k.low; j++ {
		l.knots[j].low = k.low
	}
}

// inherit copies the known timestamps from `old`, an earlier Line of the same partition. It copies nothing if the topic was
// recreated or the log's start offset has decreased. If the leader has changed or the log's end offset has decreased, the log may
// have been truncated and may now have other records at the same offsets. In that case inherit drops the records' timestamps, but
// still remembers which offsets were deleted before a group read them.
func (l *Line) inherit(old *Line) {
	if old == nil || old.log.TopicID != l.log.TopicID || old.log.Start > l.log.Start {
		return
	}
	isSameLog := old.log.LeaderEpoch == l.log.LeaderEpoch && old.log.End <= l.log.End
	if isSameLog {
		l.first, l.knots = old.first, slices.Clone(old.knots[old.index(l.log.Start):])
	}
	l.readings, l.deniedAt = slices.Clone(old.readings), old.deniedAt
	for i := range l.readings {
		r := &l.readings[i]
		if old.log.Start < l.log.Start {
			r.deleteBefore(l.log.Start)
		}
		if !isSameLog {
			r.restart(l.log.Start)
		}
	}
}

// prune drops the entries of l.knots that q does not need. It does nothing unless there are more than maxSpare entries.
func (l *Line) prune(q Query) {
	if len(l.knots) <= maxSpare {
		return
	}
	isNeeded := make([]bool, len(l.knots)+2) // isNeeded[i+1] is about knot i
	need := func(i int) { isNeeded[i], isNeeded[i+1] = true, true }
	for _, at := range q.Ends {
		need(l.firstFrom(at))
	}
	for _, m := range q.Ages {
		for _, offset := range m.Offsets {
			need(l.index(max(l.reading(offset).next, l.first)))
		}
	}
	var knots []knot
	for i, k := range l.knots {
		if isNeeded[i+1] || i == len(l.knots)-1 {
			knots = append(knots, k)
		}
	}
	l.knots = knots
}
