package lag

import (
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
)

// Total is the lag in some partitions. The zero value has no partitions.
type Total struct {
	partitions int64 // the number of partitions whose lag in records is known
	records    int64 // the sum of their lags
	age        int64 // the highest known age, in milliseconds; unknownAge if some age is unknown, and no known age is above 0
	lost       int64 // see Lost
	maybeLost  int64 // see MaybeLost
	// recordAge is like age, but leaves out each partition whose only unread offset may be a transaction marker rather than a
	// record. It is 0 if unknown. A Snapshot also uses the time at which kcoord saw the record arrive. If that time contradicts
	// the record's timestamp, the time of arrival decides.
	recordAge int64
}

// unknownAge is the age of waiting records whose timestamps are not known.
const unknownAge = -1

// Of returns the lag of a committed offset in one partition, at the time at. The argument line has the partition's known
// timestamps, and may be nil. If the offset is beyond the end of the log, the age is unknown: its consumer will either skip
// records or be reset.
func Of(offset int64, log Range, line *timeline.Line, at int64) Total {
	return totalOf(offset, &log, line, waitingAt(offset, &log, line, at))
}

// waitingAt describes the unread records from a committed offset on. If line, which has the partition's timestamps, is nil, their
// age is unknown.
func waitingAt(offset int64, log *Range, line *timeline.Line, at int64) timeline.Waiting {
	if first := max(offset, log.Start); line == nil || first >= log.End {
		return timeline.Waiting{First: first}
	}
	return line.Waiting(offset, at)
}

// totalOf is like Of, for a caller that already has the result of waitingAt.
func totalOf(offset int64, log *Range, line *timeline.Line, w timeline.Waiting) Total {
	if offset > log.End {
		return Total{partitions: 1, age: unknownAge}
	}
	first, hasRecord := max(offset, log.Start), false
	t := Total{partitions: 1, lost: first - offset}
	if t.lost > 0 && line != nil {
		t.lost, hasRecord = line.Lost(offset)
	}
	if t.lost == 1 && !hasRecord { // the deleted offset may be a marker: many consumers commit the offset of the marker that follows their last record
		t.lost, t.maybeLost = 0, 1
	}
	if w.First >= log.End {
		return t
	}
	t.records, t.age = log.End-first, unknownAge
	if w.HasAge {
		t.age = w.Age
		if t.records > 1 || !line.IsDenied() { // without a fetch, kcoord cannot tell whether a single unread offset is a record or a marker
			t.recordAge = w.Age
		}
	}
	return t
}

// OfShare is like Of, for the start offset of a share group. The group's members may already have finished some records after
// that offset. So OfShare prefers the lag that the broker has reported, unless that lag is negative. It counts no records as
// lost, because the start offset can be stale.
func OfShare(offset, reported int64, log Range, line *timeline.Line, at int64) Total {
	if reported == 0 {
		offset = max(offset, log.End)
	}
	t := Of(offset, log, line, at)
	t.lost, t.maybeLost = 0, 0
	if reported > 0 {
		t.records = min(t.records, reported)
	}
	return t
}

// Add adds the lag of other partitions to t.
func (t *Total) Add(other Total) {
	if other.isOlder(*t) {
		t.age = other.age
	}
	t.partitions, t.records = t.partitions+other.partitions, t.records+other.records
	t.lost, t.maybeLost = t.lost+other.lost, t.maybeLost+other.maybeLost
	t.recordAge = max(t.recordAge, other.recordAge)
}

// addUnknown adds a partition whose lag is unknown. If the total age was 0, it becomes unknown.
func (t *Total) addUnknown() { t.Add(Total{age: unknownAge}) }

// appendTo appends the numbers that Total.read reads.
func (t Total) appendTo(v *varints) {
	v.add(t.partitions, t.records, t.age, t.lost, t.maybeLost, t.age-t.recordAge)
}

func (t *Total) read(v *varints) {
	v.read(&t.partitions, &t.records, &t.age, &t.lost, &t.maybeLost, &t.recordAge)
	t.recordAge = t.age - t.recordAge
}

// isOlder reports whether t has a higher age than other. An unknown age counts as higher than 0, but lower than all other ages.
func (t Total) isOlder(other Total) bool {
	if t.age == unknownAge {
		return other.age == 0
	}
	return t.age > max(other.age, 0)
}

// Lag returns the number of records. The result is false if there are no partitions.
func (t Total) Lag() (records int64, isKnown bool) { return t.records, t.partitions > 0 }

// Lost returns the number of records that were deleted before the group committed them.
func (t Total) Lost() int64 { return t.lost }

// MaybeLost returns the number of partitions in which exactly one offset was deleted before the group committed it. It counts a
// partition only if kcoord cannot tell whether that offset was a record or just a transaction marker.
func (t Total) MaybeLost() int64 { return t.maybeLost }

// Age returns the age of the oldest record that the group has not consumed, in milliseconds. It ignores partitions whose age is
// unknown. But if there are such partitions and all known ages are 0, isKnown is false.
func (t Total) Age() (millis int64, isKnown bool) {
	return t.age, t.partitions > 0 && t.age != unknownAge
}

// IsLate reports whether any record has waited for at least the duration diagnosis.Late.
func (t Total) IsLate() bool { return t.recordAge >= diagnosis.Late.Milliseconds() }

// Seconds is like Age, but returns nil if the age is unknown.
func (t Total) Seconds() *float64 {
	if millis, isKnown := t.Age(); isKnown {
		return new(float64(millis) / 1000)
	}
	return nil
}
