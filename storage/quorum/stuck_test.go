package quorum

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage/raftlog"
)

func (p *process) durable() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log.durable()
}

// TestRemovedVoterHasLongestLog lets only the removed voter learn that its removal is complete. It refuses its vote to
// the others, which believe that they need it.
func TestRemovedVoterHasLongestLog(t *testing.T) {
	simulate(t, 4, patient, func(c *cluster) {
		time.Sleep(time.Second) // the leader completes its own changes
		l := c.leader()
		a, b, removed := c.nodes[(l.node+1)%4], c.nodes[(l.node+2)%4], c.nodes[(l.node+3)%4]
		a.syncDelay.Store(int64(50 * time.Millisecond))
		b.syncDelay.Store(int64(50 * time.Millisecond))
		leave := l.Status().LastIndex + 3 // after the roll call and the joint configuration
		go l.remove(removed)
		c.until("the change has arrived", func() bool { return a.Status().LastIndex == leave && b.Status().LastIndex == leave })
		c.cut(l.node, a.node)
		c.cut(l.node, b.node)
		c.until("the removed voter is ahead", func() bool { return removed.durable() > leave })
		c.kill(l)
		c.write("a")
	})
}

// TestNewVoterHasLongestLog crashes a leader that needs the new voter, which still believes that it is an observer.
func TestNewVoterHasLongestLog(t *testing.T) {
	simulate(t, 1, patient, func(c *cluster) {
		l, n := c.leader(), c.observer()
		l.syncDelay.Store(int64(100 * time.Millisecond))
		must(l.AddVoter(l.alive, n.options.Self, false))
		change := l.Status().LastIndex
		time.Sleep(110 * time.Millisecond) // the leader has synced the roll call, and is syncing the change
		go l.registers.Load().swap(0, "only on the new voter")
		c.until("the new voter is ahead", func() bool { return n.durable() > change })
		c.cut(l.node, n.node)
		c.until("the leader has applied the change", func() bool { return l.Status().Applied == change })
		must(l.store.Append(raftlog.Vote{}, nil, true))
		c.kill(l)
		c.kill(n)
		c.heal()
		c.startAll()
		c.write("a")
	})
}

// TestRecoveringVoterHasLongestLog crashes a leader before it has synced an entry that the recovering voter has.
func TestRecoveringVoterHasLongestLog(t *testing.T) {
	simulate(t, 2, func(o *Options) { o.Static, o.FetchTimeout = true, 3*time.Second }, func(c *cluster) {
		c.write("a")
		l := c.leader()
		wiped := c.nodes[1-l.node]
		l.syncDelay.Store(int64(700 * time.Millisecond))
		c.restore(wiped, vfs.NewCrashableMem())
		c.until("the wiped voter is ahead", func() bool { return wiped.durable() > l.durable() })
		c.start(l)
		c.expect("a")
	})
}

// TestWipedVotersElectNoEmptyLog leaves the only copy of the log on an observer.
func TestWipedVotersElectNoEmptyLog(t *testing.T) {
	simulate(t, 2, func(o *Options) { o.Static = true }, func(c *cluster) {
		n := c.observer()
		c.restore(c.nodes[0], vfs.NewCrashableMem())
		c.restore(c.nodes[1], vfs.NewCrashableMem())
		c.start(n)
		c.expectNoLeader()
	})
}

func TestStalledInstallStagesOneSnapshot(t *testing.T) {
	simulate(t, 1, func(o *Options) { o.RetainBytes, o.RequestTimeout = 100, 10*time.Second }, func(c *cluster) {
		n := c.observer()
		c.kill(n)
		for range 5 {
			c.write("a")
		}
		c.start(n).syncDelay.Store(int64(2 * snapshotTimeout))
		time.Sleep(2*snapshotTimeout - time.Second)
		if staged := get(n.disk.List("data/snapshots")); len(staged) != 1 {
			t.Errorf("the staged snapshots are %v", staged)
		}
		n.syncDelay.Store(0)
		c.expect("a")
	})
}

func TestSlowApplyBoundsBacklog(t *testing.T) {
	simulate(t, 1, nil, func(c *cluster) {
		n := c.observer()
		n.options.maxBacklog = 4000
		resume := make(chan struct{})
		n.options.beforeApply = func() { <-resume }
		c.start(n)
		time.Sleep(time.Second) // the leader reconnects
		for range 100 {
			c.write("a")
			time.Sleep(5 * time.Millisecond)
		}
		if s := n.Status(); s.LastIndex-s.Applied > 50 {
			t.Errorf("%d entries wait in memory", s.LastIndex-s.Applied)
		}
		close(resume)
		c.expect("a")
	})
}
