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
		"not after fast ones":  {calm: delayMemory + time.Second, silence: 550 * time.Millisecond, resigns: true},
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

func TestFollowersWaitForSlowLeader(t *testing.T) {
	for name, tc := range map[string]struct {
		calm, silence                   time.Duration
		dies, isReplaced, restartsVoter bool
	}{
		"after late messages":     {calm: time.Second, silence: 2 * time.Second},
		"for a limited time":      {calm: time.Second, silence: 4 * time.Second, isReplaced: true},
		"not after timely ones":   {calm: delayMemory + time.Second, silence: 1500 * time.Millisecond, isReplaced: true},
		"with an impatient voter": {calm: time.Second, silence: 2 * time.Second, restartsVoter: true},
		"not for a dead leader":   {calm: time.Second, silence: 1500 * time.Millisecond, dies: true, isReplaced: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, nil, func(c *cluster) {
				l, voter, _ := c.roles()
				for _, delay := range []time.Duration{200 * time.Millisecond, 800 * time.Millisecond} {
					time.Sleep(100 * time.Millisecond)
					c.isolate(l.node)
					time.Sleep(delay)
					c.heal()
				}
				if tc.restartsVoter {
					c.kill(voter)
					c.start(voter)
				}
				time.Sleep(tc.calm)
				if c.findLeader() != l {
					c.t.Fatalf("the leader has changed while the delay grew")
				}
				if tc.dies {
					c.kill(l)
				} else {
					c.isolate(l.node)
				}
				time.Sleep(tc.silence)
				if got := c.findLeader() != nil; got != tc.isReplaced {
					c.t.Fatalf("the leader was replaced: %t", got)
				}
			})
		})
	}
}
