package quantile

import (
	"testing"
	"time"
)

func TestQuantiles(t *testing.T) {
	all := make([]time.Duration, 100)
	for i := range all {
		all[i] = time.Duration(100 - i)
	}
	if p50, p99, most := Of(all, 0.5), Of(all, 0.99), Of(all, 1); p50 != 51 || p99 != 100 || most != 100 {
		t.Errorf("%d, %d, %d", p50, p99, most)
	}
	if all[0] != 100 {
		t.Error("the values were sorted in place")
	}
	for _, c := range []struct {
		of   []float64
		want float64
	}{{nil, 0}, {[]float64{3}, 3}, {[]float64{4, 1}, 2.5}, {[]float64{5, 1, 2}, 2}} {
		if got := Median(c.of); got != c.want {
			t.Errorf("Median(%v) = %v, want %v", c.of, got, c.want)
		}
	}
	if Of([]uint32(nil), 0.99) != 0 {
		t.Error("the quantile of no values is not 0")
	}
}
