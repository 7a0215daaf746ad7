package quorum

import (
	"sync/atomic"
	"testing"
	"time"
)

func withClocks(t *testing.T, test func(c *cluster, set func(*node, time.Duration))) {
	var offsets [3]atomic.Int64
	simulate(t, 3, func(o *Options) {
		offset := &offsets[o.Self.Node]
		o.wallClock = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
	}, func(c *cluster) {
		test(c, func(n *node, ahead time.Duration) { offsets[n.node].Store(int64(ahead)) })
	})
}

func (c *cluster) expectSteadyLeader(want *node) {
	c.t.Helper()
	time.Sleep(3 * time.Second)
	term := c.leader().registers.Load()
	time.Sleep(2 * time.Second)
	if l := c.leader(); l != want || l.registers.Load() != term {
		c.t.Fatalf("node %d leads, and node %d should do so without elections", l.node, want.node)
	}
}

func TestWrongClockGetsNoTransfer(t *testing.T) {
	withClocks(t, func(c *cluster, set func(*node, time.Duration)) {
		l, wrong, _ := c.roles()
		for _, ahead := range []time.Duration{time.Minute, -20 * 365 * 24 * time.Hour} {
			set(wrong, ahead)
			time.Sleep(time.Second)
			c.expectError(l.Transfer(l.alive, wrong.node), ErrInvalid)
		}
		set(wrong, 5*time.Second)
		time.Sleep(time.Second)
		must(l.Transfer(l.alive, wrong.node))
		c.expectSteadyLeader(wrong)
	})
}

func TestBusyLeaderWithWrongClockHandsOver(t *testing.T) {
	withClocks(t, func(c *cluster, set func(*node, time.Duration)) {
		wrong := c.leader()
		set(wrong, time.Hour)
		for began := time.Now(); c.leader() == wrong; c.write("a") {
			if time.Since(began) > time.Second {
				c.t.Fatal("the node still leads")
			}
		}
		c.expectSteadyLeader(c.leader())
	})
}

func TestWrongClockNeverServes(t *testing.T) {
	for name, elect := range map[string]func(c *cluster, l, wrong, right *node){
		"the leader dies": func(c *cluster, l, _, _ *node) {
			time.Sleep(time.Second)
			c.kill(l)
		},
		"it has the longest log": func(c *cluster, l, _, right *node) {
			time.Sleep(time.Second)
			c.kill(right)
			c.write("a")
			c.kill(l)
			c.start(right)
		},
		"nobody has noticed it": func(_ *cluster, l, wrong, _ *node) {
			l.mu.Lock()
			defer l.unlock()
			l.handOver(wrong.id, "a test")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withClocks(t, func(c *cluster, set func(*node, time.Duration)) {
				l, wrong, right := c.roles()
				before := wrong.registers.Load()
				set(wrong, time.Hour)
				elect(c, l, wrong, right)
				c.expectSteadyLeader(c.leader())
				if wrong.registers.Load() != before {
					c.t.Error("the node has served")
				}
			})
		})
	}
}

func TestMiddleClockLeads(t *testing.T) {
	withClocks(t, func(c *cluster, set func(*node, time.Duration)) {
		_, middle, last := c.roles()
		set(middle, time.Hour)
		set(last, 2*time.Hour)
		c.expectSteadyLeader(middle)
		c.kill(middle) // both others were told that their clocks are wrong
		c.expectSteadyLeader(c.leader())
	})
}

func TestTwoClocksKeepTheirLeader(t *testing.T) {
	withClocks(t, func(c *cluster, set func(*node, time.Duration)) {
		l, other, dead := c.roles()
		c.kill(dead)
		time.Sleep(time.Second) // its last response would outvote the leader's new clock
		set(l, time.Hour)
		c.expectSteadyLeader(l)
		must(l.Transfer(l.alive, other.node))
		c.expectSteadyLeader(other)
	})
}

func TestWrongClockLeadsWhileNoOtherNodeCan(t *testing.T) {
	var offsets [5]atomic.Int64
	simulate(t, len(offsets), func(o *Options) {
		offset := &offsets[o.Self.Node]
		o.wallClock = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
	}, func(c *cluster) {
		wrong := c.leader()
		for from := range int32(len(offsets)) {
			for to := range int32(len(offsets)) {
				if from != wrong.node && to != wrong.node {
					c.cut(from, to)
				}
			}
		}
		offsets[wrong.node].Store(int64(time.Hour))
		time.Sleep(calmTime / 2)
		c.expectSteadyLeader(wrong)
		c.heal()
		time.Sleep(firstPause)
		if c.leader() == wrong {
			t.Error("the node still leads, although others can")
		}
	})
}
