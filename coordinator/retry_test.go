package coordinator

import (
	"testing"
	"testing/synctest"
	"time"
)

// A refusal is gated, so the previous transaction can be complete before the request reaches the queue.
func TestRetryMissesNoWakeup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q retryQueue
		runs := 0
		expect := func(when string, want int) {
			t.Helper()
			if runs != want {
				t.Errorf("%s: %d runs, want %d", when, runs, want)
			}
		}
		before := q.wakeupsOf("x").Load()
		q.add("x", before, maxRetryTime, func() { runs++ })
		expect("before the wakeup", 0)
		q.runAll("x")
		expect("after the wakeup", 1)
		q.add("x", before, maxRetryTime, func() { runs++ })
		expect("after a late refusal", 2)
		time.Sleep(2 * maxRetryTime)
		q.close()
		if q.add("x", before, maxRetryTime, func() { runs++ }) {
			t.Error("the closed queue has accepted a request")
		}
		expect("at the end", 2)
	})
}
