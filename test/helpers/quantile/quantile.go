// Package quantile computes quantiles of measurements.
package quantile

import "slices"

// Number lists the types that measurements can have.
type Number interface {
	~int64 | ~uint32 | ~float64
}

// Of returns the quantile q of all values. For example, q is 0.99 for the 99th percentile. If there are no values, Of
// returns 0.
func Of[T Number](all []T, q float64) T {
	if len(all) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(all))
	return sorted[min(int(q*float64(len(sorted))), len(sorted)-1)]
}

// Median returns the median of all values, or 0 if there are none. For an even number of values it is the mean of the
// two in the middle.
func Median[T Number](all []T) T {
	if len(all) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(all))
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}
