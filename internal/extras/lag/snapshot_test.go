package lag

import (
	"math"
	"testing"
)

func TestVarintsOfAllSizes(t *testing.T) {
	var numbers []int64
	for shift := range 64 {
		n := int64(math.MaxInt64) >> shift
		numbers = append(numbers, n, n+1, -n, -n-1)
	}
	var v varints
	v.add(numbers...)
	for _, want := range numbers {
		if got := v.next(); got != want {
			t.Fatalf("read %d, not %d", got, want)
		}
	}
	if len(v) > 0 {
		t.Errorf("%d bytes are left", len(v))
	}
}
