package kafka

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyRepeatedLookupsAreRefused(t *testing.T) {
	for name, c := range map[string]struct{ seconds, refused []int64 }{
		"connecting": {[]int64{0, 0, 1}, nil},
		"periodic":   {[]int64{0, 600, 1200}, nil},
		"timeouts":   {[]int64{0, 90}, []int64{90}},
		"stuck":      {[]int64{0, 1, 2, 3, 4, 5, 6, 10, 11}, []int64{2, 5, 11}},
	} {
		var series lookupSeries
		var refused []int64
		for _, second := range c.seconds {
			if series.add(time.Unix(second, 0), "g", nodeAddress{1, "gateway", 9092}) {
				refused = append(refused, second)
			}
		}
		if !slices.Equal(refused, c.refused) {
			t.Errorf("%s: refused at %v, want %v", name, refused, c.refused)
		}
	}
}
