package server

import "testing"

// Connections must leave enough files for the log, because a failed write ends the process.
func TestDivideFileLimit(t *testing.T) {
	for limit, want := range map[int]fileLimits{
		0: {pipes: 32}, 64: {1, 0, 80, 40, 20}, 300: {132, 4, 80, 40, 20}, 1024: {720, 24, 128, 64, 32},
		1 << 20: {1<<20 - 2064, 32, 1000, 500, 250},
	} {
		if got := divideFileLimit(limit); got != want {
			t.Errorf("limit %d: %+v, not %+v", limit, got, want)
		}
	}
}
