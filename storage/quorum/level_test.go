package quorum

import (
	"strings"
	"sync/atomic"
	"testing"
)

func TestLevels(t *testing.T) {
	var needed atomic.Int32
	simulate(t, 3, func(o *Options) {
		o.Self.Info = []byte("x")
		o.Levels = Levels{
			Of:     func(m Member) int { return len(m.Info) },
			Needed: func() int { return int(needed.Load()) },
			Name:   func(int) string { return "wings" },
		}
	}, func(c *cluster) {
		l, a, b := c.roles()
		must(l.CheckLevel(1))
		a.options.Self.Info = nil // like an older release
		c.expectWarning(c.start(a), "its release of kcoord lacks wings, so the quorum does not serve them")
		c.settle()
		c.kill(a)
		must(l.Transfer(l.alive, b.node))
		if err := b.CheckLevel(1); err == nil || !strings.Contains(err.Error(), "older release") {
			t.Errorf("a new leader with a stopped older voter: %v", err)
		}

		needed.Store(1)
		c.expectWarning(c.start(a), "it cannot lead, because its release of kcoord lacks wings")
		c.settle()
		c.expectError(b.Transfer(b.alive, a.node), ErrInvalid)
		for range 4 {
			leader := c.leader()
			must(leader.Transfer(leader.alive, anyNode))
			if c.leader() == a {
				t.Fatal("the older node got a handover")
			}
			c.settle()
		}

		l = c.leader()
		must(l.RemoveVoter(l.alive, a.node, a.options.Self.Directory))
		c.expectError(l.AddVoter(l.alive, a.options.Self, true), ErrInvalid)
		a.options.Self.Info = []byte("x")
		c.start(a)
		c.settle()
		must(l.CheckLevel(1))
		must(l.AddVoter(l.alive, a.options.Self, true))
	})
}
