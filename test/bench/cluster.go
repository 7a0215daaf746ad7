//go:build linux

package main

import (
	"maps"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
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
	broker    process        // behind the quorum; nil for Kafka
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
		name := results.columns[column]
		b.separately(name, func(own *bench) {
			if name == "Kafka" {
				own.serveFleet(results, column, own.startBrokerTrio())
			} else {
				own.serveFleet(results, column, own.startQuorumTrio(name, executable))
			}
		})
	}
}

// clusterSettings sets the interval of heartbeats. The other two values are Kafka's defaults if a turn is a second.
func (b *bench) clusterSettings() rig.Settings {
	return rig.Settings{
		"group.initial.rebalance.delay.ms":      strconv.FormatInt(3*b.turn.Milliseconds(), 10),
		"group.consumer.assignment.interval.ms": strconv.FormatInt(b.turn.Milliseconds(), 10),
	}.WithHeartbeats(heartbeatTurns * b.turn)
}

const user = "alice" // of all members; also the password

// startSecuredBrokers starts brokers with SASL and ACLs, like those of most clusters. Each client of kcoord then has a
// connection to a broker too.
func (b *bench) startSecuredBrokers(count int) rig.Brokers {
	kafka := rig.NewSecured(b.t, count, nil)
	b.startAsProduction(kafka.Brokers)
	kafka.Grant(b.t, "kcoord", rig.AccountRights...)
	kafka.Grant(b.t, user, rig.OnTopic(topic, kmsg.ACLOperationRead), rig.OnGroup("*", kmsg.ACLOperationRead))
	return kafka.Brokers
}

func saslAddress(broker *rig.Broker) string { return broker.Listeners()["CLIENT"].Address }

// startBrokerTrio lets broker 2 coordinate, because broker 1 is the controller. Each of the others takes over half of the groups.
func (b *bench) startBrokerTrio() *trio {
	brokers := b.startSecuredBrokers(3)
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
		t.addresses, t.processes = append(t.addresses, saslAddress(broker)), append(t.processes, broker)
	}
	return t
}

// startQuorumTrio starts three gateways in front of one Kafka, which gets the members' Metadata requests and the mirror.
func (b *bench) startQuorumTrio(name, executable string) *trio {
	with := *b
	with.common = maps.Clone(b.common)
	with.common["transaction.partition.verification.enable"] = "false"
	broker := with.startSecuredBrokers(1)[0]
	b.create(broker, coordinatorTopic("__consumer_offsets", 1))
	b.create(broker, fleetTopic(1))
	with.common = maps.Clone(b.common)
	with.common["authorization.enable"] = "false" // the rig forms the quorum without a login
	c := with.startKcoord(broker, 3, executable)
	b.useDefaultTimeout(c)
	var addresses []string
	for _, n := range c.Nodes {
		delete(n.Settings, "authorization.enable")
		addresses = append(addresses, addSASLListener(n, broker))
	}
	c.Start()
	t := &trio{
		name:      name,
		broker:    broker,
		addresses: addresses,
		leader:    func() process { return c.Leader() },
		term:      func() float64 { return b.metric(kcoordServer(name, c), "kcoord_quorum_term") },
	}
	for _, n := range c.Nodes {
		t.processes = append(t.processes, n)
	}
	return t
}

// addSASLListener keeps the plain listener too, because the rig looks for the leader there.
func addSASLListener(n *rig.Node, broker *rig.Broker) (address string) {
	address = freeport.Address()
	n.Settings["listeners"] = "PLAINTEXT://" + n.Settings["listen"] + ",SASL_PLAINTEXT://" + address
	for key, value := range map[string]string{
		"upstream": saslAddress(broker), "upstream.security.protocol": "SASL_PLAINTEXT", "gateway.listen": "1=" + freeport.Address(),
		"upstream.sasl.mechanism": "PLAIN", "upstream.sasl.username": "kcoord", "upstream.sasl.password": "kcoord",
	} {
		n.Settings["listener.name.sasl_plaintext."+key] = value
	}
	delete(n.Settings, "listen")
	return address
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
	b.measureSteadyFleet(add, f, leader)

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

func (b *bench) measureSteadyFleet(add func(label string, value float64), f *fleet, coordinator process) {
	t := f.servers
	leader := &server{name: t.name, processes: []process{coordinator}, isKafka: t.isKafka()}
	follower := slices.DeleteFunc(slices.Clone(t.processes), func(p process) bool { return p == coordinator })[1]
	defer b.measureCores(add, "A follower's CPU (% of a core)", follower)()
	if !t.isKafka() {
		defer b.measureCores(add, "CPU of the broker behind kcoord (% of a core)", t.broker)()
	}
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

// measureCores returns a function that adds the CPU usage of a process since this call.
func (b *bench) measureCores(add func(label string, value float64), label string, p process) func() {
	s := &server{name: label, processes: []process{p}}
	began, cpu := time.Now(), b.cpuTime(s)
	return func() { add(label, 100*(b.cpuTime(s)-cpu).Seconds()/time.Since(began).Seconds()) }
}
