package lag

import "math"

// Sum adds up the lags of partitions, topics or groups. Some of these lags may be unknown.
type Sum struct {
	IsPartial bool // the lag or the age of some partitions is unknown

	total Total
}

// Reported returns the lag of a partition from the numbers of the admin API. Unknown numbers are nil.
func Reported(records *int64, seconds *float64) Total {
	if records == nil {
		return Total{}
	}
	t := Total{partitions: 1, records: max(*records, 0), age: unknownAge}
	if seconds != nil {
		t.age = int64(math.Round(*seconds * 1000))
	}
	return t
}

// Add adds a lag to the sum. The argument isPartial means that this lag leaves out partitions whose lag is unknown.
func (s *Sum) Add(part Total, isPartial bool) {
	s.total.Add(part)
	if isPartial {
		s.IsPartial = true
		s.total.addUnknown()
	}
}

// Records returns the sum of the known lags.
func (s Sum) Records() int64 { return s.total.records }

// Lag is like Records, but returns nil if no lag is known.
func (s Sum) Lag() *int64 {
	if records, isKnown := s.total.Lag(); isKnown {
		return &records
	}
	return nil
}

// Seconds returns the highest known age. It returns nil instead of 0 if some ages are unknown.
func (s Sum) Seconds() *float64 { return s.total.Seconds() }
