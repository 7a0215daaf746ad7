package quorum

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/diskspace/diskspacetest"
)

func withDisks(t *testing.T, test func(c *cluster, fill func(diskspace.Level, ...*node))) {
	disks := map[*diskspace.Disk]*diskspacetest.Disk{}
	simulate(t, 3, func(o *Options) {
		d := diskspacetest.New(context.Background(), 16<<20)
		o.Space, disks[d.Disk], o.RetainBytes = d.Disk, d, 1000
	}, func(c *cluster) {
		test(c, func(level diskspace.Level, nodes ...*node) {
			for _, n := range nodes {
				disks[n.options.Space].Fill(level)
			}
		})
	})
}

func (c *cluster) awaitSpace(want diskspace.Level) {
	c.t.Helper()
	c.until("the leader has the level", func() bool { return c.leader().options.Space.Level() == want })
}

func TestFullLeaderHandsOver(t *testing.T) {
	withDisks(t, func(c *cluster, fill func(diskspace.Level, ...*node)) {
		full, a, _ := c.roles()
		fill(diskspace.Short, full)
		c.expectWarning(full, "its disk is nearly full")
		fill(diskspace.Full, full)
		c.awaitSpace(diskspace.Ample)
		c.expectWarning(full, "its disk is full")
		c.expectError(c.leader().remove(a), ErrNoMajority)
	})
}

func TestFullQuorumKeepsItsLeader(t *testing.T) {
	withDisks(t, func(c *cluster, fill func(diskspace.Level, ...*node)) {
		l, a, b := c.roles()
		fill(diskspace.Scarce, a, b)
		c.awaitSpace(diskspace.Scarce)
		fill(diskspace.Scarce, l)
		time.Sleep(10 * time.Second)
		if c.hasLogged(`"its disk is full"`) || c.leader() != l {
			c.t.Fatal("the leader has handed over")
		}
		c.write("a deletion")
		c.expect("a deletion")
		fill(diskspace.Ample, a, b)
		c.awaitSpace(diskspace.Ample)
	})
}

func TestFullFollowerKeepsItsReserve(t *testing.T) {
	withDisks(t, func(c *cluster, fill func(diskspace.Level, ...*node)) {
		l, full, _ := c.roles()
		fill(diskspace.Scarce, full)
		value := strings.Repeat("a", 1000)
		for range 50 {
			c.write(value)
		}
		time.Sleep(10 * time.Second)
		if full.hasApplied(50) || l.options.Space.Level() != diskspace.Ample {
			c.t.Fatal("the follower has stored entries, or the leader refuses commits")
		}
		fill(diskspace.Ample, full)
		c.expect(value)
	})
}

func TestSilentVoterMakesNoRoom(t *testing.T) {
	withDisks(t, func(c *cluster, fill func(diskspace.Level, ...*node)) {
		_, full, dead := c.roles()
		fill(diskspace.Scarce, full)
		c.kill(dead)
		c.awaitSpace(diskspace.Scarce)
		c.write("a deletion")
		c.start(dead)
		c.awaitSpace(diskspace.Ample)
	})
}

func TestExhaustedFollowersBlockWrites(t *testing.T) {
	withDisks(t, func(c *cluster, fill func(diskspace.Level, ...*node)) {
		l, a, b := c.roles()
		fill(diskspace.Exhausted, a, b)
		c.awaitSpace(diskspace.Blocked)
		fill(diskspace.Exhausted, l)
		fill(diskspace.Ample, a)
		c.awaitSpace(diskspace.Exhausted)
		c.write("a deletion")
	})
}

func TestWaitForSpaceIsNoStall(t *testing.T) {
	if got := (Health{Stalled: true, space: diskspace.Blocked}).Warnings(); len(got) != 1 || !strings.Contains(got[0], "is full") {
		t.Error(got)
	}
}
