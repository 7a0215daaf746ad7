package quorum

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/raftlog"
)

func (n *node) backup() *vfs.MemFS { return n.disk.CrashClone(vfs.CrashCloneCfg{}) }

func (c *cluster) restore(n *node, disk *vfs.MemFS) {
	c.kill(n)
	n.disk = disk
	c.start(n)
}

// TestBackupWithStaleEntry restores an entry that a later leader has replaced. No heartbeat may commit it.
func TestBackupWithStaleEntry(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		l := c.leader()
		c.isolate(l.node)
		l.registers.Load().swap(0, "never committed")
		backup := l.backup()
		c.leader()
		c.heal()
		c.settle()
		c.restore(l, backup)
		c.awaitLog("has fetched the log entries")
		c.expect("")
	})
}

// TestLostLogElectsNoStaleNode leaves the only copy of a write on a node that is down.
func TestLostLogElectsNoStaleNode(t *testing.T) {
	for _, isWiped := range []bool{false, true} {
		simulate(t, 3, func(o *Options) { o.Static = isWiped }, func(c *cluster) {
			l, a, b := c.roles()
			disk := vfs.NewCrashableMem()
			if !isWiped {
				disk = a.backup()
				c.write("1")
				c.write("2")
				time.Sleep(floorInterval + time.Second)
			}
			c.kill(b)
			c.write("acknowledged")
			c.kill(l)
			c.restore(a, disk)
			c.start(b)
			c.expectNoLeader()
			if !get(a.store.State()).Vote.Recovering {
				t.Error("a restart would forget the loss")
			}
			c.start(l)
			c.expect("acknowledged")
		})
	}
}

func TestWipedMajorityElectsSurvivor(t *testing.T) {
	simulate(t, 3, func(o *Options) { o.Static = true }, func(c *cluster) {
		l, a, b := c.roles()
		c.write("a")
		c.start(l)
		c.restore(a, vfs.NewCrashableMem())
		c.restore(b, vfs.NewCrashableMem())
		c.expect("a")
	})
}

// TestBackupOfSoleVoterStops restores a folder from before the quorum has grown. The node reaches no other
// one, and elects itself.
func TestBackupOfSoleVoterStops(t *testing.T) {
	simulate(t, 1, nil, func(c *cluster) {
		l := c.leader()
		backup := l.backup()
		must(l.add(c.observer()))
		must(l.add(c.observer()))
		c.write("a")
		c.isolate(l.node)
		l.options.Lead = func(storage.Term, *raftlog.Term) (func(), error) { return func() {}, nil }
		c.restore(l, backup)
		c.until("the node leads", func() bool { return l.Status().CaughtUp })
		c.heal()
		c.until("the node stops", func() bool { return l.fatal.Load() != nil })
		c.expectError(*l.fatal.Swap(nil), ErrLedOnOldCopy)
		c.kill(l)
		c.expect("a")
	})
}

func TestUsedFolder(t *testing.T) {
	simulate(t, 0, nil, func(c *cluster) {
		n := c.newNode()
		alone := get(pebblelog.Open("data", logtest.Index, logOptions(n.disk)))
		must(get(alone.Open(0, logtest.NewDurable(0).Call)).Append(record("old")))
		must(alone.Close())

		joining := n.options
		joining.Log = get(raftlog.Open("data", logtest.Index, raftlog.Options{Log: logOptions(n.backup())}))
		defer joining.Log.Close()
		if err := bootstrap(&joining, 1); err == nil || !strings.Contains(err.Error(), "kcoord quorum recover") {
			t.Errorf("joining a quorum with a used folder: %v", err)
		}

		n.options.Voters = []Member{n.options.Self}
		c.start(n)
		c.observer()
		c.expect("old")
	})
}

func TestSlowSnapshotUnderLoad(t *testing.T) {
	const rate = 100 << 10
	simulate(t, 3, func(o *Options) { o.RetainBytes, o.SnapshotBytesPerSecond = 8<<10, rate }, func(c *cluster) {
		_, a, _ := c.roles()
		c.kill(a)
		large := make([]byte, 2*rate)
		get(rand.Read(large))
		c.write(string(large))
		c.start(a)
		began, hasProgress := time.Now(), false
		c.until("the snapshot is installed", func() bool {
			time.Sleep(30 * time.Millisecond)
			get(c.leader().registers.Load().swap(1, "more"))
			s := a.Status()
			hasProgress = hasProgress || 0 < s.SnapshotReceived && s.SnapshotReceived < s.SnapshotSize
			return s.SnapshotsInstalled > 0
		})
		c.expect(string(large))
		if n := a.Status().SnapshotsInstalled; n != 1 || !hasProgress || time.Since(began) < time.Second {
			t.Errorf("%d snapshots in %v, with progress: %v", n, time.Since(began), hasProgress)
		}
	})
}

func TestHealthyQuorumKeepsFewEntries(t *testing.T) {
	simulate(t, 3, func(o *Options) { o.RetainBytes = 256 << 10 }, func(c *cluster) {
		for i := range 400 {
			c.write(fmt.Sprint(i))
		}
		for _, n := range c.nodes {
			if st := get(n.store.State()); st.Last.Index-st.Truncated.Index > 150 {
				t.Errorf("node %d keeps the entries from %d to %d", n.node, st.Truncated.Index, st.Last.Index)
			}
		}
	})
}

func TestDuplicateIdentityIsLogged(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		twin := c.newNode()
		twin.options.Self.Node = 0
		c.start(twin)
		c.awaitLog("also runs at n3:1")
	})
}

// A stale DNS answer can name the address that this node has taken over.
func TestOwnAddressIsNotLoggedAsDuplicate(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		l, a, _ := c.roles()
		c.mu.Lock()
		c.listeners[a.options.Self.Endpoints[0].Address()] = l.process
		c.mu.Unlock()
		c.kill(a)
		c.awaitLog("the address now leads to this node")
		if c.hasLogged("identity") {
			t.Error("the log blames a second process with the leader's identity")
		}
	})
}

func TestMissingLeaderIsLogged(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		c.kill(c.nodes[0])
		c.kill(c.nodes[1])
		c.awaitLog("this node has no leader")
	})
}
