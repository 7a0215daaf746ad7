package quorum

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// withAttendance saves heartbeats, and drops removed observers soon.
func withAttendance(o *Options) {
	o.FetchTimeout, o.ObserverTimeout = 600*time.Millisecond, 2*GoneAfter
}

// expectGone waits until a silent observer could have been dropped, and then checks the view of each running node.
func (c *cluster) expectGone(want ...*node) {
	c.t.Helper()
	time.Sleep(3 * GoneAfter)
	c.expectGoneNow(want...)
}

func (c *cluster) expectGoneNow(want ...*node) {
	c.t.Helper()
	var wanted []string
	for _, n := range want {
		wanted = append(wanted, fmt.Sprint(n.node, string(n.options.Self.Info)))
	}
	for _, n := range c.nodes {
		var got []string
		s := n.Status()
		for _, m := range slices.Concat(s.Voters, s.Observers) {
			if m.IsGone {
				got = append(got, fmt.Sprint(m.Node, string(m.Info)))
			}
		}
		if n.isAlive() && !slices.Equal(got, wanted) {
			c.t.Fatalf("node %d misses %v, want %v", n.node, got, wanted)
		}
	}
}

func (p *process) removeForGood(n *node) { must(p.Remove(p.alive, n.node, n.options.Self.Directory)) }

func TestGoneNodeIsRemembered(t *testing.T) {
	for _, static := range []bool{false, true} {
		simulate(t, 3, func(o *Options) { withAttendance(o); o.Static, o.Self.Info = static, []byte("its broker") }, func(c *cluster) {
			n := c.observer()
			c.kill(n)
			c.expectGone(n)

			for _, voter := range c.nodes[:3] {
				c.start(voter)
			}
			c.settle()
			c.expectGoneNow(n)
			if got := c.leader().counts(); got != "3 voters, 1 observers" {
				t.Errorf("the new leader describes %s", got)
			}

			c.start(n)
			c.kill(c.nodes[0])
			c.expectGone(c.nodes[0])
			c.start(c.nodes[0])
			c.kill(n)
			c.expectGone(n)
			c.leader().removeForGood(n)
			c.settle()
			c.expectGoneNow()
		})
	}
}

func TestNewDiskReplacesGoneObserver(t *testing.T) {
	simulate(t, 1, withAttendance, func(c *cluster) {
		n := c.observer()
		for range 3 {
			c.replaceDisk(n)
			c.settle()
		}
		c.expectGone()
		if got := c.leader().counts(); got != "1 voters, 1 observers" {
			t.Error(got)
		}
	})
}

func TestGoneObserverHoldsBackNoLog(t *testing.T) {
	simulate(t, 1, withAttendance, func(c *cluster) {
		l, n := c.leader(), c.observer()
		c.kill(n)
		c.expectGone(n)
		c.write("a")
		l.mu.Lock()
		defer l.mu.Unlock()
		if cut := l.cut(l.leading); cut < l.log.applied {
			t.Errorf("the log is kept from %d, and ends at %d", cut, l.log.applied)
		}
	})
}

func TestRemovedNodeMayStopForAWhile(t *testing.T) {
	simulate(t, 2, withAttendance, func(c *cluster) {
		l := c.leader()
		stopped, demoted := c.nodes[1-l.node], c.observer()
		l.removeForGood(stopped)
		l.removeForGood(demoted)
		c.kill(stopped)
		c.expectGone()

		l.mu.Lock()
		f := l.leading.followers[demoted.id]
		f.trackedAt, f.removedAt = f.trackedAt-removalGrace, f.removedAt-removalGrace
		l.mu.Unlock()
		time.Sleep(time.Second)
		c.kill(demoted)
		c.expectGone(demoted)
	})
}

func TestAutoJoinDoesNotUndoRemoval(t *testing.T) {
	simulate(t, 3, func(o *Options) { withAttendance(o); o.AutoJoin = true }, func(c *cluster) {
		l, n, _ := c.roles()
		expectObserver := func() {
			t.Helper()
			time.Sleep(GoneAfter)
			if s := n.Status(); s.Role != Observer || s.AwaitsVote || !s.CaughtUp {
				t.Fatalf("the removed node has %+v", s)
			}
		}
		l.removeForGood(n)
		expectObserver()

		l.serveRegistration(&hello{ID: n.id, Member: n.options.Self, WantsVote: true}) // a late request
		expectObserver()

		c.kill(n)
		c.expectGone()
		c.start(l)
		c.start(n)
		expectObserver()

		must(c.leader().add(n))
		must(c.leader().remove(n)) // as Kafka's tool does
		c.until("the node has joined again", func() bool { return len(c.leader().Status().Voters) == 3 })

		time.Sleep(time.Second) // the leader completes that change
		c.leader().removeForGood(n)
		c.replaceDisk(n)
		c.until("the new disk is a voter", func() bool { return n.Status().Role == Follower })
	})
}
