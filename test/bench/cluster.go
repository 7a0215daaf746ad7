//go:build linux

package main

import (
	"maps"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/kcoord/kcoord/test/helpers/quantile"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// The times of the mode cluster, in turns. A turn is a second by default.
const (
	heartbeatTurns = 3
	commitTurns    = 5
	joinTurns      = 20 // the groups start one after the other
	steadyTurns    = 20
)

// trio is three brokers or a quorum.
type trio struct {
	name      string
	addresses []string
	processes []process
	leader    func() process // coordinates all groups
	term      func() float64 // nil for Kafka
}

func (t *trio) isKafka() bool { return t.term == nil }

// cluster gives each server the consumers of a whole cluster, and kills their coordinator. The servers run one after the
// other, because members cannot pause.
func (b *bench) cluster() {
	b.common = b.clusterSettings()
	results := &table{title: "A whole cluster", columns: []string{"Kafka", "kcoord"}, hasRatios: true}
	if b.against != "" {
		results.columns[0] = "other kcoord"
	}
	defer results.print(b.out) // also after a failure, because the rows take minutes
	for column, executable := range []string{b.against, ""} {
		own, owner := *b, newScope(b.t)
		own.t = owner
		ok := owner.run(func() {
			if name := results.columns[column]; name == "Kafka" {
				own.serveFleet(results, column, own.startBrokerTrio())
			} else {
				own.serveFleet(results, column, own.startQuorumTrio(name, executable))
			}
		})
		if !ok {
			b.t.Fatalf("%s has failed", results.columns[column])
		}
	}
}

// clusterSettings sets the interval of heartbeats. The other two values are Kafka's defaults if a turn is a second.
func (b *bench) clusterSettings() rig.Settings {
	return rig.Settings{
		"group.initial.rebalance.delay.ms":      strconv.FormatInt(3*b.turn.Milliseconds(), 10),
		"group.consumer.assignment.interval.ms": strconv.FormatInt(b.turn.Milliseconds(), 10),
	}.WithHeartbeats(heartbeatTurns * b.turn)
}

// startBrokerTrio lets broker 2 coordinate, because broker 1 is the controller. Each of the others takes over half of the groups.
func (b *bench) startBrokerTrio() *trio {
	brokers := b.startBrokers(b.t, 3)
	offsets := coordinatorTopic("__consumer_offsets", len(brokers))
	for i := range offsets.ReplicaAssignment {
		offsets.ReplicaAssignment[i].Replicas = [][]int32{{2, 3, 1}, {2, 1, 3}}[i%2]
	}
	b.create(brokers[0], offsets)
	b.create(brokers[0], fleetTopic(len(brokers)))
	t := &trio{name: "Kafka", leader: func() process {
		brokers.AwaitPreferredLeaders()
		return brokers[1]
	}}
	for _, broker := range brokers {
		t.addresses, t.processes = append(t.addresses, broker.Client.Address), append(t.processes, broker)
	}
	return t
}

// startQuorumTrio starts three gateways in front of one Kafka, which gets the members' Metadata requests and the mirror.
func (b *bench) startQuorumTrio(name, executable string) *trio {
	with := *b
	with.common = maps.Clone(b.common)
	with.common["transaction.partition.verification.enable"] = "false"
	broker := with.startBrokers(b.t, 1)[0]
	b.create(broker, coordinatorTopic("__consumer_offsets", 1))
	b.create(broker, fleetTopic(1))
	c := b.startKcoord(broker, 3, executable)
	b.useDefaultTimeout(c)
	c.Start()
	t := &trio{
		name:   name,
		leader: func() process { return c.Leader() },
		term:   func() float64 { return b.metric(kcoordServer(name, c), "kcoord_quorum_term") },
	}
	for _, n := range c.Nodes {
		t.addresses, t.processes = append(t.addresses, string(n.Address)), append(t.processes, n)
	}
	return t
}

func (b *bench) serveFleet(results *table, column int, t *trio) {
	add := func(label string, value float64) {
		results.add(label, column, value)
		b.t.Logf("%s: %s: %s", t.name, label, formatNumber(value)) // an interrupted run prints no table
	}
	t.leader()
	var firstTerm float64
	if !t.isKafka() {
		firstTerm = t.term()
	}
	f := b.startFleet(t)
	b.check(f.await(f.beginPhase()))
	b.t.Logf("%s: all members have their partitions", t.name)
	time.Sleep(b.warmup) // also for kcoord, whose memory grows at first

	leader := t.leader()
	b.measureSteadyFleet(add, f, &server{name: t.name, processes: []process{leader}, isKafka: t.isKafka()})

	b.t.Logf("%s: killing the coordinator", t.name)
	b.check(syscall.Kill(leader.PID(), syscall.SIGKILL))
	failover := f.beginPhase()
	b.check(f.await(failover))
	b.check(f.await(f.beginPhase())) // the new coordinator must keep its members
	add("After SIGKILL, half of the members have committed (s)", failover.untilCommitted(0.5).Seconds())
	add("After SIGKILL, all members have committed (s)", failover.untilCommitted(1).Seconds())
	add("Lost sessions", float64(f.lostSessions.Load()))
	var peaks []float64
	for _, p := range t.processes {
		peaks = append(peaks, memoryMiB(p, "VmHWM"))
	}
	add("Peak memory of a successor (MiB)", slices.Max(peaks))
	if !t.isKafka() {
		add("Terms begun under this load", t.term()-firstTerm)
	}
}

func (b *bench) measureSteadyFleet(add func(label string, value float64), f *fleet, leader *server) {
	if leader.isKafka {
		share := b.compilersShare(leader)
		defer func() { add("JIT compilers (% of the coordinator's CPU)", share()) }()
	}
	steady, cpu := f.beginPhase(), b.cpuTime(leader)
	time.Sleep(steadyTurns * b.turn)
	b.check(f.await(steady))
	seconds := time.Since(steady.began).Seconds()
	add("Coordinator's CPU (% of a core)", 100*(b.cpuTime(leader)-cpu).Seconds()/seconds)
	add("Coordinator's resident memory (MiB)", leader.residentMiB())
	heartbeats, commits := steady.heartbeats.allLatencies(), steady.commits.allLatencies()
	add("Heartbeats and commits per second", float64(len(heartbeats)+len(commits))/seconds)
	add("Heartbeat, p99 (ms)", milliseconds(quantile.Of(heartbeats, 0.99)))
	add("Commit, p99 (ms)", milliseconds(quantile.Of(commits, 0.99)))
}
