//go:build kafka && full

package watchtest

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const byTool = " by adminclient-1"

// TestMoves follows one group through a take, a give-back and deletions. In a quorum, clients and commands use a
// follower, and the leader is killed between the steps.
func TestMoves(t *testing.T) {
	t.Parallel()
	t.Run("gateway", func(t *testing.T) {
		t.Parallel()
		b := sharedBroker(t)
		n := rig.StartAlone(b).Nodes[0]
		testMoves(newGroup(t, b, "gateway"), func() *rig.Node {
			n.CrashAndRestart()
			return n
		})
	})
	t.Run("quorum", func(t *testing.T) {
		t.Parallel()
		b := sharedBroker(t)
		c := rig.StartQuorum(b, nil)
		testMoves(newGroup(t, b, "quorum"), func() *rig.Node {
			c.Leader().Kill()
			c.Leader()
			c.Start()
			return c.Others(c.Leader())[0]
		})
	})
}

// Without the mirror, the broker writes no record of an idle group during its take, and keeps the group after its deletion.
func TestDeletionAfterTake(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	g, n := newGroup(t, b, "taken"), rig.NewGateway(b, rig.Settings{"offsets.mirror.enable": "false"})
	n.Start()
	g.consume(100)
	run(t, n, "groups", "take", g.id, "--yes")
	run(t, n, "groups", "delete", g.id, "--yes")
	rig.Await(t, "a list without the group", func() bool { return !strings.Contains(run(t, n, "groups", "list"), g.id) })
}

// testMoves calls crash between its steps, which returns the node to use from then on.
func testMoves(g group, crash func() *rig.Node) {
	t := g.t
	var want []string
	var n *rig.Node
	expect := func(more ...string) {
		t.Helper()
		want = append(want, more...)
		g.expectChanges(n, want...)
	}
	g.consume(100)
	g.reset(90)
	n = crash()
	expect("reset 100>90")
	g.through(n.Address).reset(80)
	expect("reset 90>80" + byTool)

	g.reset(70) // right before the move
	run(t, n, "groups", "take", g.id, "--yes")
	g.through(n.Address).consume(200)
	g.through(n.Address).reset(60)
	g.awaitMirror(60)
	expect("reset 80>70", "taken >70 by kcoord", "reset 200>60"+byTool)
	n = crash()
	expect()

	g.through(n.Address).reset(50)
	run(t, n, "groups", "give-back", g.id, "--yes")
	g.reset(40) // right after the move
	expect("reset 60>50"+byTool, "given-back 50> by kcoord", "reset 50>40")
	n = crash()
	expect()
	g.undoLatest(n, 50)
	g.through(n.Address).delete()
	expect("reset 40>50 by kcoord", "group-deleted 50>"+byTool)
	g.restore(n)
	g.expectOffset(50)
	expect("reset >50 by kcoord")

	run(t, n, "groups", "take", g.id, "--yes")
	run(t, n, "groups", "delete", g.id, "--yes")
	rig.Await(t, "the mirror to delete the offsets", func() bool { return len(g.offsets()) == 0 })
	expect("taken >50 by kcoord", "group-deleted 50> by kcoord")
	n = crash()
	expect()
}

func (g group) awaitMirror(offset int64) {
	g.t.Helper()
	rig.AwaitOffsets(g.t, g.client(), g.id, offset)
}

// TestBackup restores a backup that lacks a reset. kcoord finds that reset again in the broker's log.
func TestBackup(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	g, own, n := newGroup(t, b, "backup"), newGroup(t, b, "own"), rig.StartAlone(b).Nodes[0]
	g.consume(100)
	g.reset(20)
	g.expectChanges(n, "reset 100>20")
	own.through(n.Address).consume(100)
	own.through(n.Address).reset(20)
	own.awaitMirror(20)
	backup := filepath.Join(t.TempDir(), "backup")
	run(t, n, "backup", "save", backup)
	savedAt := time.Now().Format(time.RFC3339Nano)
	g.reset(10)
	g.expectChanges(n, "reset 100>20", "reset 20>10")

	n.LoseDisk()
	rig.MustRun(t, "backup", "verify", backup)
	rig.MustRun(t, "backup", "restore", backup, "--data", n.Data())
	n.Start()
	g.expectChanges(n, "reset 100>20", "reset 20>10")
	undo := []string{"offsets", "undo", "--pattern", g.id, "--pattern", own.id, "--since", savedAt, "--dry-run"}
	out, err := n.Admin(undo...)
	if err == nil {
		t.Error("an undo that may lack a group has succeeded")
	}
	rig.Expect(t, out, "the plan leaves out 1 group")
	out = run(t, n, append(undo, "--force")...)
	rig.Expect(t, out, `some groups has a gap .*"`+own.id)
	g.undoLatest(n, 20)
	own.expectChanges(n, "reset 100>20"+byTool, "restored")
}

// TestUpgrade starts with the data of the last release that did not watch. The broker's log has the writes of its mirror.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	n := rig.NewGateway(b, nil)
	n.Executable = rig.BuildRelease(t, "e65fcdbe")
	n.Start()
	kept, returned, deleted := newGroup(t, b, "kept"), newGroup(t, b, "returned"), newGroup(t, b, "deleted")
	for _, g := range []group{kept, returned, deleted} {
		g.through(n.Address).consume(100)
		g.awaitMirror(100)
		g.through(n.Address).reset(20)
		g.awaitMirror(20)
	}
	run(t, n, "groups", "give-back", returned.id, "--yes")
	returned.reset(10)
	run(t, n, "groups", "delete", deleted.id, "--yes")
	rig.Await(t, "the mirror to delete the offsets", func() bool { return len(deleted.offsets()) == 0 })
	n.Stop()

	n.Executable = ""
	for range 2 {
		n.Start()
		first := []string{"reset 100>20" + byTool}
		returned.expectChanges(n, append(slices.Clone(first), "given-back 20> by kcoord", "reset 20>10")...)
		deleted.expectChanges(n, append(slices.Clone(first), "group-deleted 20> by kcoord")...)
		kept.expectChanges(n, first...)
		n.Stop()
	}
}
