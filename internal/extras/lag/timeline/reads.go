package timeline

import (
	"cmp"
	"slices"
)

const (
	// maxReadings limits the number of offsets in a partition at which a Finder fetches records. The Finder chooses the highest
	// offsets. Transaction markers and aborted records distort an estimated age, and they do so most near the end of a log.
	maxReadings = 1_000
	// maxReads limits the fetches from a partition in one search.
	maxReads = 32
	// A read asks for minReadSize bytes. It asks for more if a batch does not fit, or if it has found no record.
	minReadSize, maxReadSize = 16 << 10, 1<<20 + 1<<10
	// maxUntimed limits the reads that look for a later timestamp if a record has no usable one.
	maxUntimed = 4
	// Half of the budget for fetched bytes is reserved for stalled offsets. An offset counts as stalled when it has not changed
	// for stalledAfter milliseconds.
	stalledAfter = 10_000
	// rereadAfter is the time after which a record is read again, because compaction may have removed it.
	rereadAfter = 5 * 60_000
	// retryDeniedAfter is the pause after a broker has denied a fetch, in milliseconds. It is long because brokers log each
	// denial.
	retryDeniedAfter = 60_000
)

// Span is the part of a partition that a read asks for.
type Span struct {
	Offset   int64
	MaxBytes int32
}

// Chunk is the result of a fetch from one partition.
type Chunk struct {
	Records  []Record // the records that a read_committed consumer gets, from Span.Offset up to but not including Next
	Next     int64
	Stable   int64 // the last stable offset: a transaction is open there, or the log ends there
	Size     int   // in bytes
	IsDenied bool  // kcoord's account may not read the topic
}

// A reading is the state of the fetches for one offset of a group. These fetches look for the first record at or after the
// offset, and for that record's timestamp.
type reading struct {
	offset  int64
	next    int64 // the offset of the first waiting record; until that record is found, the offset of the next fetch
	time    int64 // the timestamp of the first waiting record; 0: not found yet
	since   int64 // when a fetch found the first waiting record; before that, when a query first asked for the offset
	askedAt int64 // Line.now of the latest query for the offset
	lost    int64 // the number of deleted offsets at which a record may have waited
	untimed int8  // the number of reads that found waiting records, but no usable timestamp

	hasLostRecord bool // a read had found a record at one of the lost offsets
}

// restart discards the results of earlier fetches. The next fetch begins at the group's offset, or at the start of the log if
// that is higher.
func (r *reading) restart(start int64) { r.next, r.time, r.untimed = max(r.offset, start), 0, 0 }

// deleteBefore updates the reading after the start of the log has moved forward to start. It counts the deleted offsets at which
// a record may have waited.
func (r *reading) deleteBefore(start int64) {
	switch {
	case r.untimed > 0 && r.offset < start: // r.next is already past the first waiting record, so count the lost offsets from r.offset
		r.lost = start - r.offset
		r.restart(start)
	case r.next < start:
		r.lost, r.hasLostRecord = r.lost+start-r.next, r.hasLostRecord || r.time != 0
		r.restart(start)
	}
}

// reading returns the state of the fetches for an offset. If the Line has no entry for the offset, it returns an initial state.
func (l *Line) reading(offset int64) reading {
	if i, isFound := l.readingIndex(offset); isFound {
		return l.readings[i]
	}
	next := max(offset, l.log.Start)
	return reading{offset: offset, next: next, lost: next - offset}
}

// readingIndex searches the readings for an offset. It runs for each offset of each group, so it avoids the callback of
// slices.BinarySearchFunc.
func (l *Line) readingIndex(offset int64) (i int, isFound bool) {
	from, to := 0, len(l.readings)
	for from < to {
		if middle := (from + to) / 2; l.readings[middle].offset < offset {
			from = middle + 1
		} else {
			to = middle
		}
	}
	return from, from < len(l.readings) && l.readings[from].offset == offset
}

// chooseReadings selects the offsets at which the Finder fetches records. It selects the highest offsets of the current query. It
// also keeps a few offsets of recent queries, because other callers may ask for them again.
func (l *Line) chooseReadings(moments []Moment) {
	if len(moments) == 0 {
		return
	}
	var offsets []int64
	for _, m := range moments {
		for i, n := len(m.Offsets)-1, 0; i >= 0 && n < maxReadings; i-- {
			offset := m.Offsets[i]
			isRepeated := n > 0 && offset == offsets[len(offsets)-1]
			if offset < m.End && !isRepeated {
				offsets, n = append(offsets, offset), n+1
			}
		}
	}
	slices.Sort(offsets)
	offsets = slices.Compact(offsets)
	offsets = offsets[max(len(offsets)-maxReadings, 0):]
	chosen := make([]reading, len(offsets))
	for i, offset := range offsets {
		r := l.reading(offset)
		r.since, r.askedAt = cmp.Or(r.since, l.now), l.now
		chosen[i] = r
	}
	for _, r := range slices.Backward(l.readings) {
		if _, isChosen := slices.BinarySearch(offsets, r.offset); !isChosen && len(chosen) < maxSpare && l.now-r.askedAt < searchFor {
			chosen = append(chosen, r)
		}
	}
	slices.SortFunc(chosen, func(a, b reading) int { return cmp.Compare(a.offset, b.offset) })
	l.readings = chosen
}

// nextRead returns the offset at which the search fetches next, or -1. It prefers a low offset, because one fetch also returns
// the records for the offsets after it.
func (s *search) nextRead() (offset int64, isStalled bool) {
	offset = -1
	if s.reads >= maxReads || s.now-s.deniedAt < retryDeniedAfter {
		return offset, false
	}
	for _, r := range s.readings {
		switch {
		case r.askedAt != s.now, r.next >= s.stable, r.untimed >= maxUntimed, r.time != 0 && s.now-r.since < rereadAfter:
		case r.time == 0 && s.now-r.since >= stalledAfter:
			return r.next, true
		case offset < 0:
			offset = r.next
		}
	}
	return offset, false
}

// learnChunk updates the search with the records that a fetch has returned. The argument now is the time at which the fetch
// ended.
func (s *search) learnChunk(asked Span, c Chunk, now int64) {
	if c.IsDenied {
		s.deniedAt = now
		return
	}
	s.deniedAt, s.stable = 0, min(s.stable, c.Stable)
	if c.Next <= asked.Offset && asked.Offset < c.Stable && asked.MaxBytes == maxReadSize {
		s.reads = maxReads
	}
	if len(c.Records) == 0 {
		s.readSize = min(8*s.readSize, maxReadSize)
	}
	for i := range s.readings {
		r := &s.readings[i]
		if r.next < asked.Offset || r.next >= c.Next || r.untimed >= maxUntimed {
			continue
		}
		first, _ := slices.BinarySearchFunc(c.Records, r.next, func(r Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
		waiting := c.Records[first:]
		if r.time = timeOf(waiting, now); r.time != 0 {
			r.next, r.since = waiting[0].Offset, now
			continue
		}
		r.next = c.Next
		if len(waiting) > 0 {
			r.untimed++
		}
	}
}

// timeOf returns the timestamp since which the given records have waited, or 0 if none has a usable timestamp. That is normally
// the first record's timestamp. If it is missing or in the future, timeOf uses a later record's timestamp, because the first
// record has waited at least as long.
func timeOf(records []Record, now int64) int64 {
	for _, latest := range []int64{now, now + maxSkew} {
		for _, r := range records {
			if r.Timestamp >= earliest && r.Timestamp <= latest {
				return r.Timestamp
			}
		}
	}
	return 0
}

const (
	// A Finder may fetch a burst of up to readBurst bytes. After that, it may fetch readRate bytes per millisecond. Half of
	// readBurst is reserved for offsets that have not changed for stalledAfter.
	readBurst, readRate = 16 << 20, 1 << 10
	// minReadCost is the least number of bytes that a read is charged against the budget, even if it is smaller.
	minReadCost = 1 << 10
)

// budget limits the bytes that a Finder reads, like a leaky bucket. The zero value has spent nothing.
type budget struct {
	spent int64 // in bytes; it falls by readRate in each millisecond
	at    int64 // when spent was last lowered
}

// take reserves size bytes if the budget has that many left, and reports whether it has done so.
func (b *budget) take(size int32, isStalled bool, now int64) bool {
	b.spent, b.at = max(b.spent-max(now-b.at, 0)*readRate, 0), now
	limit := int64(readBurst / 2)
	if isStalled {
		limit = readBurst
	}
	if b.spent+int64(size) > limit {
		return false
	}
	b.spent += int64(size)
	return true
}

// correct updates the budget after a read. It refunds the reserved bytes, and charges the bytes that were actually read.
func (b *budget) correct(reserved int32, read int) {
	b.spent = max(b.spent+int64(max(read, minReadCost))-int64(reserved), 0)
}
