package history

import (
	"slices"
	"time"
)

// Query selects events. The zero value selects all.
type Query struct {
	Since, Until time.Time // both are included; zero: no limit
	Kinds        []Kind    // empty: all
	// Last limits the result to this number of matching events, and keeps the latest ones. 0 means no limit.
	Last int
	// WithCurrent appends one more event to the result: a sample that lists the group's current offsets. The sample is appended
	// even if the group has no offsets. Although it comes last, other events in the result may be newer.
	WithCurrent bool
}

// HasKind reports whether the query selects a kind.
func (q Query) HasKind(k Kind) bool { return len(q.Kinds) == 0 || slices.Contains(q.Kinds, k) }

// Overlaps reports whether the query's time range overlaps the range from first to last.
func (q Query) Overlaps(first, last time.Time) bool {
	return !last.Before(q.Since) && (q.Until.IsZero() || !first.After(q.Until))
}
