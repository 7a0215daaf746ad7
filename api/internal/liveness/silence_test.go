package liveness

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// test/network checks the kernel's part.
func TestSilenceWatch(t *testing.T) {
	const probes, vanishes = 30 * time.Second, 20 * time.Second
	for name, tc := range map[string]struct {
		at   func(age time.Duration) silence
		ends time.Duration
	}{
		"busy":     {func(time.Duration) silence { return silence{0, true} }, 0},
		"vanished": {func(age time.Duration) silence { return silence{max(0, age-vanishes), true} }, vanishes + maxSilence},
		"rare probes of a full window": {func(age time.Duration) silence {
			return silence{age % probes, age%probes >= probes-recheck}
		}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, ended := time.Now(), make(chan time.Duration)
			silenceWatch{
				read: func() (silence, error) {
					if time.Since(began) > 5*time.Minute {
						close(ended)
						return silence{}, net.ErrClosed
					}
					return tc.at(time.Since(began)), nil
				},
				end: func() { ended <- time.Since(began) },
			}.checkAfter(0, false)
			if got := <-ended; got != tc.ends {
				t.Errorf("%s: ended after %v, want %v", name, got, tc.ends)
			}
		})
	}
}
