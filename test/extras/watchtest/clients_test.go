//go:build kafka

package watchtest

import (
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/livegroup"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestAccidentsBeforeFirstStart uses kafka-consumer-groups on a group of three libraries. Each accident is found by a
// kcoord with an empty folder.
func TestAccidentsBeforeFirstStart(t *testing.T) {
	t.Parallel()
	for _, p := range rig.Protocols {
		t.Run(string(p), func(t *testing.T) {
			t.Parallel()
			b := sharedBroker(t)
			members := livegroup.New(t, b, rig.WithoutKcoord(b))
			members.IsSteady = true // a large step after a stall would look like a jump
			g := group{t, members.ID, b.Direct}
			members.Join(p, livegroup.Libraries...)
			members.AwaitProgress()
			p.AwaitGroup(t, g.client(), g.id)
			members.Leave(p, "franz")
			members.AwaitProgress()
			members.Leave(p, "java", "librdkafka")
			before := g.offsets()
			expectOffsets := func() {
				t.Helper()
				if got := g.offsets(); len(got) != livegroup.Partitions || !maps.Equal(got, before) {
					t.Fatalf("the group has the offsets %v, want %v", got, before)
				}
			}

			g.tool("--reset-offsets", "--all-topics", "--to-earliest", "--execute")
			n := startWatch(b)
			g.expectChanges(n, fmt.Sprintf("reset %d>0", before[0]))
			g.expectRebalances(n, livegroup.Libraries...)
			run(t, n, "offsets", "undo", g.id, "--yes")
			expectOffsets()
			n.LoseDisk()

			g.tool("--delete")
			n.Start()
			g.restore(n)
			expectOffsets()
			seen := len(g.changes(n))

			members.Join(p, "franz", "librdkafka") // their journal shows a skipped or repeated record
			members.AwaitProgress()
			members.Leave(p, "franz", "librdkafka")
			if changes := g.changes(n); len(changes) != seen {
				t.Errorf("ordinary work has caused events: %v", changes[seen:])
			}
		})
	}
}

// TestConsumersWithoutMembership uses assign(), so only the rhythm of the commits tells a consumer from a tool.
func TestConsumersWithoutMembership(t *testing.T) {
	t.Parallel()
	for name, consume := range map[string]func(g group, from, until int64){
		"librdkafka": func(g group, _, until int64) {
			python, err := rig.Python(rig.ConfluentKafka)
			rig.Check(g.t, err)
			rig.Output(g.t, exec.CommandContext(g.t.Context(), python, "testdata/assign.py", string(g.address), g.id, fmt.Sprint(until)))
		},
		"no-leader-epochs": func(g group, from, until int64) { // as older clients do
			for offset := from + 10; offset <= until; offset += 10 {
				g.reset(offset)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := sharedBroker(t)
			g, n := newGroup(t, b, name), startWatch(b)
			consume(g, 0, 200)
			consume(g, 200, 400)
			g.expectChanges(n)
			rig.Expect(t, run(t, n, "offsets", "set", g.id, g.id+":0=0", "--dry-run"), "warning: a consumer outside group")
			g.reset(20)
			if out := run(t, n, "offsets", "undo", g.id, "--dry-run"); strings.Contains(out, "a consumer outside") && name == "librdkafka" {
				t.Errorf("a reset was taken for a consumer:\n%s", out)
			}
			change := "reset 400>20"
			if name == "no-leader-epochs" { // the consumer itself may have sent it
				change = "rewind 400>20"
			}
			g.expectChanges(n, change)
			g.undo(n, 400)
			consume(g, 400, 500)
			g.expectChanges(n, change, "reset 20>400 by kcoord")

			run(t, n, "offsets", "set", g.id, g.id+":0=500", "--yes") // moves nothing
			if out := run(t, n, "offsets", "set", g.id, g.id+":0=0", "--dry-run"); strings.Contains(out, "a consumer outside") {
				t.Errorf("a plan was taken for a consumer:\n%s", out)
			}
			consume(g, 500, 530)
			rig.Expect(t, run(t, n, "offsets", "set", g.id, g.id+":0=0", "--dry-run"), "warning: a consumer outside group")
		})
	}
}

// TestTransactions checks that offsets count when their transaction commits.
func TestTransactions(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	g, n := newGroup(t, b, "txn"), startWatch(b)
	g.consume(10) // creates __consumer_offsets
	client := g.client(kgo.TransactionalID(g.id))
	_, _, err := client.ProducerID(t.Context()) // creates __transaction_state
	rig.Check(t, err)
	p := rig.WithoutKcoord(b).NewProducer(g.id, rig.V1)
	commit := func(offset int64) {
		p.Commit()
		rig.AwaitOffsets(t, client, g.id, offset) // the marker follows the response
	}
	for offset := int64(20); offset <= 200; offset += 10 {
		p.SendOffset(g.id, g.id, offset)
		commit(offset)
	}
	for _, aborted := range []int64{1, 900} {
		p.SendOffset(g.id, g.id, aborted)
		g.expectChanges(n)
		p.Abort()
	}
	p.SendOffset(g.id, g.id, 210)
	commit(210)
	g.expectChanges(n)

	p.SendOffset(g.id, g.id, 5)
	g.expectChanges(n)
	n.Stop() // stores the pending offset
	n.Start()
	commit(5)
	g.expectChanges(n, "rewind 210>5")
	g.undo(n, 210)
}

// TestCommandOfTwoResets runs the command of a finding. An undo of only the second reset would skip records.
func TestCommandOfTwoResets(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	g, n := newGroup(t, b, "twice"), startWatch(b)
	g.consume(100)
	g.reset(500)
	g.reset(0)
	g.expectChanges(n, "reset 100>500", "reset 500>0")
	var out string
	rig.Await(t, "the finding", func() bool {
		out = run(t, n, "groups", "describe", g.id)
		return strings.Contains(out, "went back by 100 records")
	})
	run(t, n, append(strings.Fields(regexp.MustCompile(`offsets undo \S+( --event \S+)?`).FindString(out)), "--yes")...)
	g.expectOffset(100)
	rig.Await(t, "the end of the finding", func() bool { return !strings.Contains(run(t, n, "groups", "describe", g.id), "was reset") })
}
