//go:build kafka && full

package watchtest

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestKilledBrokers kills the leader of __consumer_offsets, first while kcoord runs, and then while it is down.
func TestKilledBrokers(t *testing.T) {
	t.Parallel()
	brokers := rig.StartBrokers(t, 3, brokerSettings(rig.Settings{
		"offsets.topic.num.partitions": "1", "broker.session.timeout.ms": "4000", "broker.heartbeat.interval.ms": "300", "auto.leader.rebalance.enable": "false",
	}))
	b := brokers[0] // also the controller, so it stays
	admin := kadm.NewClient(b.Direct.Franz(t, rig.FranzRetries()...))
	g := newGroupOn(t, b, "failover", rig.OnFirstBroker)
	c, n := newCountdown(g), startWatch(b)
	makeLeader := func(first, second int32) {
		rig.Retry(t, "the leader of __consumer_offsets", func() error {
			var replicas kadm.AlterPartitionAssignmentsReq
			replicas.Assign(offsetsTopic, 0, []int32{first, second, 1})
			_, alterErr := admin.AlterPartitionAssignments(t.Context(), replicas)
			_, electErr := admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{offsetsTopic: {0: {}}})
			m, err := admin.Metadata(t.Context(), offsetsTopic)
			if p := m.Topics[offsetsTopic].Partitions[0]; p.Leader != first || len(p.ISR) != len(brokers) {
				return cmp.Or(alterErr, electErr, err, fmt.Errorf("the partition is %+v", p))
			}
			return nil
		})
	}
	c.during(50, func() { makeLeader(2, 3) })
	c.expectEachOnce(n)
	c.during(100, brokers[1].Kill)
	c.expectEachOnce(n)

	c.during(10, brokers.Start)
	c.during(10, func() { makeLeader(3, 2) })
	n.Kill()
	c.during(100, brokers[2].Kill)
	n.Start()
	c.expectEachOnce(n)
	c.expectRebalances(n, "reader")

	run(t, n, "offsets", "set", g.id, g.id+":0=1", "--dry-run") // a plan compares the copy with the coordinator
	if strings.Contains(n.Log(), "corrects its copy") {
		t.Error("kcoord took a clean election for a difference")
	}
}

// TestManyGroupsOnKafka3 has brokers that answer a deletion before they have replicated it, and keep commits that time out.
func TestManyGroupsOnKafka3(t *testing.T) {
	t.Parallel()
	brokers := rig.NewBrokers(t, 3, rig.Settings{"offsets.topic.num.partitions": "10", "offsets.topic.replication.factor": "3"})
	for _, b := range brokers {
		b.ClassPath = rig.Jars(t, "3.9.1")
	}
	brokers.Start()
	g := newGroupOn(t, brokers[0], "dead", rig.OnFirstBroker)
	var offsets kadm.Offsets
	offsets.AddOffset(g.id, 0, 100, -1)
	var ids []string
	for i := range 40 {
		ids = append(ids, fmt.Sprint("dead-", i))
		g.admin("a commit", func(c *kadm.Client) error { return c.CommitAllOffsets(t.Context(), ids[i], offsets) })
	}
	n := startWatch(brokers[0])
	run(t, n, append([]string{"groups", "delete", "--yes"}, ids...)...)
	rig.Await(t, "the deletions in the history", func() bool { return strings.Count(run(t, n, "groups", "deleted"), "dead-") == len(ids) })
	rig.Expect(t, run(t, n, "offsets", "undo", "--all-groups", "--yes"), "Applied to 40 groups")

	// Commits time out until the controller has fenced the dead replica.
	var served []string
	for id, c := range kadm.NewClient(g.client()).FindGroupCoordinators(t.Context(), ids...) {
		if c.Err == nil && c.NodeID == 1 {
			served = append(served, id)
		}
	}
	brokers[2].Kill()
	run(t, n, append([]string{"offsets", "reset", "--all-topics", "--to-latest", "--yes"}, served...)...)
	rig.Expect(t, run(t, n, "offsets", "undo", "--all-groups", "--yes"), fmt.Sprintf("Applied to %d groups", len(served)))
}

const offsetsTopic = "__consumer_offsets"

func TestOlderBrokers(t *testing.T) {
	t.Parallel()
	settings := rig.Settings{"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "3"}
	for version, newBroker := range map[string]func(*testing.T) *rig.Broker{
		"2.8.2": func(t *testing.T) *rig.Broker { return rig.NewZooKeeperBroker(t, "2.8.2", settings) },
		"3.9.1": func(t *testing.T) *rig.Broker {
			b := rig.NewBrokers(t, 1, settings)[0]
			b.ClassPath = rig.Jars(t, "3.9.1")
			return b
		},
	} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			b := newBroker(t)
			b.Start()
			g := newGroup(t, b, "old")
			g.consume(100)
			g.reset(20)
			out, err := rig.Run(t, "check", "--watch", "--upstream", b.Client.Address, "--admin", freeport.Address())
			rig.Check(t, err)
			expectWarnings(t, out, map[string][]string{"2.8.2": {"too old for kcoord to show the broker's open transactions"}}[version]...)

			n := startWatch(b)
			g.expectChanges(n, "reset 100>20")
			g.undo(n, 100)
			g.consume(200)
			g.delete()
			g.restore(n)
			g.expectOffset(200)
			g.expectChanges(n, "reset 100>20", "reset 20>100 by kcoord", "group-deleted 200>", "reset >200 by kcoord")
			g.expectRebalances(n, "reader", "reader")
			rig.Expect(t, run(t, n, "groups", "list"), g.id)
			rig.Expect(t, run(t, n, "groups", "describe", g.id), `\b200\b`)
			expectQuiet(t, n)
		})
	}
}
