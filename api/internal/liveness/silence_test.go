package liveness

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// test/faults/network checks the kernel's part.
func TestSilenceWatch(t *testing.T) {
	const probes, vanishes = 30 * time.Second, 20 * time.Second
	vanished := func(age time.Duration) silence { return silence{max(0, age-vanishes), true} }
	for name, tc := range map[string]struct {
		at            func(age time.Duration) silence
		clientReturns time.Duration
		ends          time.Duration
	}{
		"busy":                    {at: func(time.Duration) silence { return silence{0, true} }},
		"vanished":                {at: vanished, ends: vanishes + maxSilence},
		"only the client returns": {at: vanished, clientReturns: time.Minute, ends: time.Minute + maxSilence},
		"the broker returns after the client": {clientReturns: time.Minute, at: func(age time.Duration) silence {
			if age > time.Minute+maxSilence/2 {
				return silence{}
			}
			return vanished(age)
		}},
		"rare probes of a full window": {at: func(age time.Duration) silence {
			return silence{age % probes, age%probes >= probes-recheck}
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, ended := time.Now(), make(chan time.Duration)
			watch := silenceWatch{
				read: func() (silence, error) {
					if time.Since(began) > 5*time.Minute {
						close(ended)
						return silence{}, net.ErrClosed
					}
					return tc.at(time.Since(began)), nil
				},
				probeClient:  func(bool) {},
				isClientAway: func() bool { return time.Since(began) < tc.clientReturns },
				end:          func() { ended <- time.Since(began) },
			}
			watch.checkAfter(0, false)
			if got := <-ended; got != tc.ends {
				t.Errorf("%s: ended after %v, want %v", name, got, tc.ends)
			}
		})
	}
}
