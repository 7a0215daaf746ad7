package quorum

import (
	"testing"
	"time"
)

// faults make a node useless as a voter, before any heartbeat can show it.
var faults = map[string]func(*cluster, *node){
	"dead":          (*cluster).kill,
	"new disk":      (*cluster).replaceDisk,
	"stalled":       func(_ *cluster, n *node) { n.syncDelay.Store(int64(time.Hour)) },
	"shutting down": func(_ *cluster, n *node) { must(n.Retire(n.alive)) },
}

func TestRemovalKeepsMajority(t *testing.T) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, nil, func(c *cluster) {
				l, broken, healthy := c.roles()
				old := broken.options.Self
				fault(c, broken)
				c.expectError(l.remove(healthy), ErrNoMajority)
				c.expectError(l.remove(l), ErrNoMajority)
				must(l.RemoveVoter(l.alive, old.Node, old.Directory))
				c.write("a")
			})
		})
	}
}

func TestAdditionKeepsMajority(t *testing.T) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, nil, func(c *cluster) {
				l, n := c.leader(), c.observer()
				old := n.options.Self
				fault(c, n)
				c.expectError(l.AddVoter(l.alive, old, true), ErrTimedOut)
				c.kill(n)
				c.write("a")
			})
		})
	}
}

func TestRollingNewDisks(t *testing.T) {
	simulate(t, 3, func(o *Options) { o.AutoJoin = true }, func(c *cluster) {
		c.write("a")
		for i := range 12 {
			n := c.nodes[i%3]
			c.replaceDisk(n)
			c.until("the node is ready", func() bool { s := n.Status(); return s.CaughtUp && !s.AwaitsVote })
		}
		c.expect("a")
	})
}

func TestNewDiskAwaitsVoteWithoutAutoJoin(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		_, a, _ := c.roles()
		c.replaceDisk(a)
		if n := c.observer(); n.Status().AwaitsVote || !a.Status().AwaitsVote {
			t.Errorf("an additional node has %+v, and a new disk %+v", n.Status(), a.Status())
		}
	})
}
