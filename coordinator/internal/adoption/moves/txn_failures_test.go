package moves

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAttemptsAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f failures
		for _, step := range []struct {
			name          string
			failures      []error
			pause         time.Duration
			isStart, want bool
		}{
			{name: "the first transaction", want: true},
			{name: "a transaction after a failure", failures: []error{errNotDue}},
			{name: "a start after a failure", isStart: true, want: true},
			{name: "a later transaction", pause: retryAfter, want: true},
			{name: "the retry of an interrupted start", failures: []error{errInterrupted, errNotDue}, pause: retryAfter, isStart: true},
			{name: "the next start", isStart: true, want: true},
			{name: "a start long after an interruption", failures: []error{errInterrupted}, pause: clientRetry, isStart: true, want: true},
			{name: "a start after one more failure", failures: []error{errNotDue}, isStart: true, want: true},
		} {
			for _, err := range step.failures {
				f.add("x", err)
			}
			<-time.After(step.pause)
			if got := f.allowsAttempt("x", step.isStart); got != step.want {
				t.Errorf("%s begins the move: %t", step.name, got)
			}
		}
	})
}
