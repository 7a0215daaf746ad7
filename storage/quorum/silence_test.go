package quorum

import (
	"testing"
	"time"
)

func TestLeaderWaitsForSlowFollower(t *testing.T) {
	const resignation = "a majority of the voters has not answered"
	for name, tc := range map[string]struct {
		calm, silence time.Duration
		resigns       bool
	}{
		"after slow responses": {calm: time.Second, silence: 2 * time.Second},
		"for a limited time":   {calm: time.Second, silence: 3100 * time.Millisecond, resigns: true},
		"not after fast ones":  {calm: roundTripMemory + time.Second, silence: 550 * time.Millisecond, resigns: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, nil, func(c *cluster) {
				l, slow, dead := c.roles()
				c.kill(dead)
				for _, delay := range []time.Duration{200 * time.Millisecond, 800 * time.Millisecond} {
					time.Sleep(100 * time.Millisecond)
					c.cut(slow.node, l.node)
					time.Sleep(delay)
					c.heal()
				}
				time.Sleep(tc.calm)
				if c.hasLogged(resignation) {
					c.t.Fatalf("the leader has resigned while the delay grew")
				}
				c.cut(slow.node, l.node)
				time.Sleep(tc.silence)
				if c.findLeader() != nil {
					c.t.Fatalf("the leader still has its lease")
				}
				if got := c.hasLogged(resignation); got != tc.resigns {
					c.t.Fatalf("the leader has resigned: %t", got)
				}
			})
		})
	}
}
