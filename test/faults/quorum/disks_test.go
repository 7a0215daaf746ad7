//go:build !kafka

package quorum

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

func TestLostMajority(t *testing.T) {
	t.Parallel()
	c, topic := startWithOffset(t, nil)
	survivor := c.Others(c.Leader())[0]
	for _, n := range c.Others(survivor) {
		n.LoseDisk()
	}
	survivor.Stop()

	rig.MustRun(t, survivor.WithSettings("quorum", "recover", "--yes")...)
	survivor.Start()
	expectOffset(t, c, topic, 1000)
	c.Commit(group, topic, 1001)
}

// A copy of a node's log is no checkpoint. Its restore must either be refused or give a node that leads.
func TestRestoreOfCopiedLog(t *testing.T) {
	t.Parallel()
	c, topic := startWithOffset(t, nil)
	n, copied := c.Leader(), t.TempDir()
	c.Kill()
	rig.Check(t, os.CopyFS(copied, os.DirFS(filepath.Join(n.Data(), "coordinator"))))
	if _, err := rig.Run(t, "downgrade", "restore", copied, "--data", n.Data(), "--yes"); err != nil {
		c.Start()
	} else {
		n.Start()
	}
	expectOffset(t, c, topic, 1000)
}

// Each node gets a new disk as soon as the previous one is ready, as in a rolling update without persistent volumes.
func TestRollingNewDisks(t *testing.T) {
	t.Parallel()
	c, topic := startWithOffset(t, rig.Settings{"quorum.auto.join.enable": "true"})
	for _, n := range slices.Repeat(c.Nodes, slow.Pick(1, 2)) {
		old := c.Voters()[n.ID]
		n.Stop()
		n.LoseDisk()
		n.Format("--no-initial-controllers")
		n.Start()
		n.AwaitReady()
		if now, votes := c.Voters()[n.ID]; !votes || now.ReplicaDirectoryID == old.ReplicaDirectoryID {
			t.Fatalf("%s is ready before it votes", n)
		}
	}
	expectOffset(t, c, topic, 1000)
}

// Two new disks are a majority of a static quorum. They must wait for the survivor instead of starting empty.
func TestStaticNewDisks(t *testing.T) {
	t.Parallel()
	b := rig.Dev(t)
	topic, c := b.NewTopic(), rig.NewQuorum(b, nil)
	rig.StartStatic(c.Nodes)
	c.Commit(group, topic, 1000)
	empty := c.Others(c.Leader())
	c.Kill()

	for _, n := range empty {
		n.LoseDisk()
		n.Format("--no-initial-controllers")
		n.Start()
	}
	rig.Await(t, "the new nodes to report that they wait", func() bool {
		if slices.ContainsFunc(empty, (*rig.Node).Leads) {
			t.Fatal("the new nodes have started an empty quorum")
		}
		return strings.Contains(empty[0].Log()+empty[1].Log(), "does not begin a new quorum")
	})
	c.Start()
	expectOffset(t, c, topic, 1000)
}

// The start script of the first node formats its new disk with --standalone again.
func TestSecondQuorum(t *testing.T) {
	t.Parallel()
	c, topic := startWithOffset(t, nil)
	first := c.Nodes[0]
	first.LoseDisk()
	first.Format("--standalone", "--ignore-formatted")
	_ = first.TryStart() // it may exit
	rig.Await(t, "the node to find the existing quorum", func() bool {
		found := strings.Contains(first.Log(), "another quorum")
		if first.Leads() || first.Probe("/readyz") == nil {
			t.Fatal("the node serves an empty quorum")
		}
		return found
	})
	expectOffset(t, c, topic, 1000)
}
