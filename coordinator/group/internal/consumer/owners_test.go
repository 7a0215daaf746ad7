package consumer

import (
	"math"
	"testing"

	"pgregory.net/rapid"
)

func TestOwnersCountLikeAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		numbers := []int32{math.MinInt32, -1, 0, 1, 63, 64, math.MaxInt32}
		o, want := newIndexes().owners, map[partition]int{}
		for _, number := range rapid.SliceOfN(rapid.SampledFrom(numbers), 20, 60).Draw(t, "numbers") {
			p, by := partition{number: number}, 1
			if want[p] > 0 && rapid.Bool().Draw(t, "remove") {
				by = -1
			}
			o.count(p, by)
			count(want, p, by)
			for _, number := range numbers {
				if q := (partition{number: number}); o.has(q) != (want[q] > 0) || o.total != len(want) {
					t.Fatalf("partition %d: got %+v, want %v", number, o, want)
				}
			}
		}
	})
}
