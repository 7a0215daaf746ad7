package quorum

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func (p *process) add(n *node) error { return p.AddVoter(p.alive, n.options.Self, true) }

func (p *process) remove(n *node) error {
	return p.RemoveVoter(p.alive, n.node, n.options.Self.Directory)
}

func (p *process) update(m Member) error {
	return p.UpdateVoter(p.alive, int64(p.Status().Term), m, Range{0, 1})
}

func (p *process) counts() string {
	d := get(p.Describe(p.alive))
	return fmt.Sprintf("%d voters, %d observers", len(d.Voters), len(d.Observers))
}

func (c *cluster) observer() *node {
	n := c.start(c.newNode())
	c.settle()
	time.Sleep(200 * time.Millisecond) // the leader learns that the node has caught up
	return n
}

func TestRefusedChanges(t *testing.T) {
	simulate(t, 1, func(o *Options) { o.Finalized = func() int16 { return 5 } }, func(c *cluster) {
		l, n := c.leader(), c.observer()
		add := func(change func(*Member)) error {
			m := member(n.node, 0)
			change(&m)
			return l.AddVoter(l.alive, m, true)
		}
		c.expectError(n.AddVoter(l.alive, Member{}, true), ErrNotLeader)
		c.expectError(add(func(m *Member) { m.Node = -1 }), ErrInvalid)
		c.expectError(add(func(m *Member) { m.Directory = [16]byte{} }), ErrInvalid)
		c.expectError(add(func(m *Member) { m.Endpoints[0].Name = "OTHER" }), ErrInvalid)
		c.expectError(add(func(m *Member) { m.Node, m.Directory[1] = l.node, 7 }), ErrDuplicateVoter)
		c.expectError(add(func(m *Member) { m.Endpoints[0].Port++ }), ErrTimedOut)
		c.expectError(add(func(m *Member) { m.Directory[1]++ }), ErrTimedOut)
		c.expectError(l.remove(n), ErrVoterNotFound)
		c.expectError(l.remove(l), ErrVoterNotFound)
		c.expectError(l.update(n.options.Self), ErrVoterNotFound)
		c.expectError(n.UpdateVoter(l.alive, 0, Member{}, Range{}), ErrFencedTerm)
		c.expectError(n.UpdateVoter(l.alive, 99, Member{}, Range{}), ErrUnknownTerm)
		c.expectError(l.UpdateVoter(l.alive, int64(l.Status().Term), l.options.Self, Range{}), ErrInvalid)

		n.syncDelay.Store(int64(time.Hour))
		c.write("a")
		time.Sleep(5 * time.Second)
		c.expectError(l.add(n), ErrTimedOut)

		must(l.CheckVersion(5))
		n.options.Self.Versions.Max = 4
		c.start(n)
		c.settle()
		c.expectError(l.add(n), ErrInvalid)
		if err := l.CheckVersion(5); err == nil || !strings.Contains(err.Error(), "node 1") {
			t.Errorf("the version check returned %v", err)
		}
	})
}

func TestChangeStaysPending(t *testing.T) {
	simulate(t, 3, patient, func(c *cluster) {
		l, a, b := c.roles()
		n := c.observer()
		c.isolate(a.node)
		c.isolate(b.node)
		c.expectError(l.add(n), ErrTimedOut)
		began := time.Now()
		c.expectError(l.remove(a), ErrTimedOut)
		c.expectError(l.update(a.options.Self), ErrTimedOut)
		if l.counts() != "4 voters, 0 observers" || time.Since(began) > 0 {
			t.Errorf("%s after %v", l.counts(), time.Since(began))
		}
		c.heal()
		c.until("the node is a voter", func() bool { return n.Status().Role == Follower })
	})
}

func TestRemovedLeaderDoesNotCount(t *testing.T) {
	simulate(t, 3, patient, func(c *cluster) {
		l, a, _ := c.roles()
		a.syncDelay.Store(int64(100 * time.Millisecond))
		result := make(chan error, 1)
		go func() { result <- l.remove(l) }()
		c.until("the change is proposed", func() bool { return l.counts() != "3 voters, 0 observers" })
		c.isolate(a.node)
		c.expectError(<-result, ErrTimedOut)
		if l.counts() != "2 voters, 1 observers" {
			t.Error(l.counts())
		}
		c.heal()
		c.until("the leader is an observer", func() bool { return l.Status().Role == Observer })
		c.write("a")
		c.expect("a")
	})
}

// TestLeaderDiesAfterChange includes etcd issue 12359. The other nodes lose their unsynced data too.
func TestLeaderDiesAfterChange(t *testing.T) {
	for i := range 10 {
		simulate(t, 2, nil, func(c *cluster) {
			l, n := c.leader(), c.observer()
			if i%2 == 0 {
				must(l.add(n))
			} else {
				must(l.remove(l))
			}
			c.kill(l)
			c.start(n)
			c.start(c.nodes[1-l.node])
			c.write("a")
		})
	}
}

func TestReplaceEveryNode(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		check := c.startClients(20 * time.Millisecond)
		for _, old := range c.nodes[:3] {
			n := c.observer()
			must(c.leader().add(n))
			must(c.leader().remove(old))
			c.kill(old)
		}
		check()
	})
}

func TestAutoJoinReplacesLostDisk(t *testing.T) {
	simulate(t, 3, func(o *Options) { o.AutoJoin, o.ObserverTimeout = true, 5*time.Second }, func(c *cluster) {
		l, a, _ := c.roles()
		c.write("a")
		c.replaceDisk(a)
		c.until("the new disk is a voter", func() bool { return a.Status().Role == Follower })
		if l.counts() != "3 voters, 1 observers" {
			t.Error(l.counts())
		}
		c.until("the old disk is dropped", func() bool { return l.counts() == "3 voters, 0 observers" })
		c.expect("a")
	})
}

func TestDroppedObserverReturns(t *testing.T) {
	simulate(t, 1, func(o *Options) { o.ObserverTimeout = time.Second }, func(c *cluster) {
		l, n := c.leader(), c.observer()
		must(l.Remove(l.alive, n.node, n.options.Self.Directory))
		c.isolate(n.node)
		c.until("the observer is dropped", func() bool { return l.counts() == "1 voters, 0 observers" })
		c.write("a")
		c.heal()
		c.expect("a")
	})
}

func TestNodesUpdateThemselves(t *testing.T) {
	for _, static := range []bool{false, true} {
		simulate(t, 3, func(o *Options) { o.Static = static }, func(c *cluster) {
			l, a, b := c.roles()
			wrong := member(a.node, 0)
			wrong.Endpoints[0].Port = 7
			must(l.update(wrong))
			l.SetInfo([]byte("new"))
			c.settle()
			if m, _, _ := b.Leader(); string(m.Info) != "new" {
				t.Errorf("the leader's info is %q", m.Info)
			}
			if static {
				c.expectError(l.remove(a), ErrStatic)
				c.expectError(l.add(c.observer()), ErrStatic)
			}
			c.kill(l) // the election needs the node that has moved
			a.options.Self = wrong
			c.start(a)
			c.settle()
		})
	}
}

func TestForeignNodesAreRefused(t *testing.T) {
	for text, change := range map[string]func(*Options){
		"it has the cluster id other":  func(o *Options) { o.ClusterID = "other" },
		"must be equal on all nodes":   func(o *Options) { o.Settings = "shards=1" },
		"formatted for another quorum": func(o *Options) { o.Voters = []Member{member(0, 0), o.Self} },
	} {
		simulate(t, 1, nil, func(c *cluster) {
			n := c.newNode()
			change(&n.options)
			c.start(n)
			c.awaitLog(text)
			time.Sleep(time.Second)
			if n.Status().HasLeader {
				t.Errorf("%s: the node has joined", text)
			}
		})
	}
}
