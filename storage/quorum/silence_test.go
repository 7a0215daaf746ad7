package quorum

import (
	"testing"
	"time"
)

// causeGrowingDelays interrupts the network twice. The second delay is too long for a node that has not seen the first.
func (c *cluster) causeGrowingDelays(interrupt func()) {
	for _, delay := range []time.Duration{200 * time.Millisecond, 800 * time.Millisecond} {
		time.Sleep(100 * time.Millisecond)
		interrupt()
		time.Sleep(delay)
		c.heal()
	}
}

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
				c.causeGrowingDelays(func() { c.cut(slow.node, l.node) })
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
				c.causeGrowingDelays(func() { c.isolate(l.node) })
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

func TestLastingDelaysKeepCounting(t *testing.T) {
	const peak, usual, timely = time.Second, 800 * time.Millisecond, 50 * time.Millisecond
	var d longestDelay
	now := time.Minute
	observe := func(length time.Duration) {
		d.observe(now, now+length)
		now += length
	}
	observe(peak)
	for now < 2*time.Minute {
		for range 40 {
			observe(timely)
			if d.length < usual {
				t.Fatalf("at %s, the longest delay is %s", now, d.length)
			}
		}
		observe(usual)
	}
	for end := now + delayMemory; now <= end; {
		observe(timely)
	}
	if d.length != timely {
		t.Errorf("after the overload, the longest delay is %s", d.length)
	}
}

func TestOwnTermIsNoDelay(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		first, second, third := c.roles()
		must(first.Transfer(first.alive, second.node))
		time.Sleep(2 * delayMemory)
		must(second.Transfer(second.alive, third.node))
		time.Sleep(time.Second)
		c.isolate(third.node)
		time.Sleep(1500 * time.Millisecond)
		if l := c.findLeader(); l != first && l != second {
			c.t.Fatalf("the silent leader was not replaced")
		}
	})
}

func TestNobodyWaitsForResignedLeader(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		l, _, _ := c.roles()
		c.causeGrowingDelays(func() { c.isolate(l.node) })
		time.Sleep(time.Second)
		l.mu.Lock()
		l.resign("the test asks for it")
		l.mu.Unlock()
		time.Sleep(1500 * time.Millisecond)
		if c.findLeader() == nil {
			c.t.Fatalf("the quorum has no leader")
		}
	})
}
