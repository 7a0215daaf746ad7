package txn

import (
	"testing"
	"time"
)

func TestStoredIDsFollowTheExpiration(t *testing.T) {
	s := script{h: newHarness(t.Errorf)}
	s.T = t
	s.run("config expiration=24h")
	s.run("init id=x")
	for _, step := range []struct {
		expiration time.Duration
		advance    string
		expired    int64
	}{{240 * time.Hour, "48h", 0}, {60 * time.Hour, "11h", 0}, {60 * time.Hour, "2h", 1}} {
		s.h.Machine.SetLimits(time.Hour, step.expiration)
		s.run("advance " + step.advance)
		if got := s.h.Machine.Counters().Expired; got != step.expired {
			t.Errorf("%+v: %d ids have expired", step, got)
		}
	}
}
