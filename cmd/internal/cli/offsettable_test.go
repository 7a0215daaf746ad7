package cli

import "testing"

func TestFormatLagTime(t *testing.T) {
	for seconds, want := range map[float64]string{0: "0s", 0.2: "<1s", 59.4: "59s", 59.6: "1m00s", 3725: "1h02m", 90_000: "1d01h"} {
		if got := FormatLagTime(&seconds); got != want {
			t.Errorf("%v: %s, not %s", seconds, got, want)
		}
	}
}
