package lag

import "github.com/kcoord/kcoord/internal/lag/timeline"

// Total is the lag in some partitions. The zero value has no partitions.
type Total struct {
	partitions int64
	records    int64 // the sum
	age        int64 // the highest known one, in milliseconds; unknownAge only if no known one is above 0
	lost       int64 // the sum
}

const unknownAge = -1

// Of returns the lag of an offset at a time. The offset can be beyond the end if its topic was created again. The line
// may be nil.
func Of(offset int64, log Range, line *timeline.Line, at int64) Total {
	t := Total{partitions: 1, lost: max(log.Start-offset, 0)}
	if offset += t.lost; offset >= log.End || line != nil && !line.MayWait(offset, log.End) {
		return t
	}
	t.records, t.age = log.End-offset, unknownAge
	if line != nil {
		if age, isKnown := line.Age(offset, at); isKnown {
			t.age = age
		}
	}
	return t
}

// Add adds other partitions.
func (t *Total) Add(other Total) {
	if other.isOlder(*t) {
		t.age = other.age
	}
	t.partitions, t.records, t.lost = t.partitions+other.partitions, t.records+other.records, t.lost+other.lost
}

// isOlder compares ages. An unknown age is higher than 0, but lower than all others.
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

// Age returns the age of the oldest record that waits for the group, in milliseconds. It ignores partitions
// whose age is unknown, unless only those lag.
func (t Total) Age() (millis int64, isKnown bool) {
	return t.age, t.partitions > 0 && t.age != unknownAge
}

// Seconds is like Age, but returns nil if the age is unknown.
func (t Total) Seconds() *float64 {
	if millis, isKnown := t.Age(); isKnown {
		return new(float64(millis) / 1000)
	}
	return nil
}
