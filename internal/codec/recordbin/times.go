package recordbin

import "time"

// Millis converts a time to a record's milliseconds since 1970. The zero time becomes -1.
func Millis(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return t.UnixMilli()
}

// Instant converts a record's milliseconds to a time. A negative number becomes the zero time.
func Instant(ms int64) time.Time {
	if ms < 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}
