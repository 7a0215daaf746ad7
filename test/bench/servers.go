//go:build linux

package main

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// topic is the topic of all committed offsets.
const topic = "bench"

const coordinatorPartitions = 50 // the default of Kafka

type process interface{ PID() int }

// server is one column of a comparison.
type server struct {
	name      string
	address   rig.Address
	processes []process // their CPU time and memory are added up
	isKafka   bool
	broker    *rig.Broker // has the server's topics; only pairs need it

	kcoord *rig.Node // the leader; nil for Kafka

	// bystander is stopped during the server's measured turns. It may be nil.
	bystander process
	// mirrorBroker adds its CPU time to the server's. It may be nil.
	mirrorBroker process

	logIn        func(*rawclient.Conn) (*rawclient.Conn, error) // optional
	kill, launch func()                                         // only for a single process
}

func (s *server) dial() (*rawclient.Conn, error) {
	conn, err := rawclient.Dial(string(s.address))
	if err == nil && s.logIn != nil {
		conn, err = s.logIn(conn)
	}
	if err == nil {
		conn.In = bufio.NewReaderSize(conn.Conn, 8<<10) // one system call for a response with 100 partitions
	}
	return conn, err
}

// connect returns a connection for the rest of the mode.
func (b *bench) connect(s *server) *rawclient.Conn {
	conn, err := s.dial()
	b.check(err)
	b.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// cpuTime reads the CPU clocks of the processes. The ticks in /proc are too coarse for short turns.
func (b *bench) cpuTime(s *server) (sum time.Duration) {
	processes := s.processes
	if s.mirrorBroker != nil {
		processes = append(slices.Clip(processes), s.mirrorBroker)
	}
	for _, p := range processes {
		var used unix.Timespec
		if err := unix.ClockGettime(int32(^p.PID()<<3|2), &used); err != nil { // as in clock_getcpuclockid(3)
			b.t.Fatalf("reading the CPU time of %s: %v", s.name, err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum
}

func (s *server) residentMiB() float64 { return s.memoryMiB("VmRSS") }
func (s *server) peakMiB() float64     { return s.memoryMiB("VmHWM") }

func (s *server) memoryMiB(field string) (sum float64) {
	for _, p := range s.processes {
		sum += memoryMiB(p, field)
	}
	return sum
}

// memoryMiB returns a field of the status in /proc, or 0 if the process has exited.
func memoryMiB(p process, field string) float64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	_, rest, _ := strings.Cut(string(status), field+":")
	var kib float64
	_, _ = fmt.Sscan(rest, &kib)
	return kib / 1024
}

// startKafka starts brokers that have the topics for commits.
func (b *bench) startKafka(t rig.T, count int) rig.Brokers {
	brokers := b.startBrokers(t, count)
	b.createTopic(brokers[0])
	b.create(brokers[0], coordinatorTopic("__consumer_offsets", count))
	return brokers
}

// startBrokers starts brokers with the JVM options and the settings of a production system.
func (b *bench) startBrokers(t rig.T, count int) rig.Brokers {
	return b.startAsProduction(rig.NewBrokers(t, count, rig.Settings{"group.initial.rebalance.delay.ms": "0"}))
}

func (b *bench) startAsProduction(brokers rig.Brokers) rig.Brokers {
	for _, broker := range brokers {
		broker.JVM = rig.ProductionJVM
		delete(broker.Settings, "transaction.partition.verification.enable")
		delete(broker.Settings, "log.cleaner.dedupe.buffer.size")
		maps.Copy(broker.Settings, b.common)
	}
	brokers.Start()
	return brokers
}

// coordinatorTopic returns the log of groups or transactions with Kafka's own settings. Broker 1 leads all partitions,
// so that it coordinates everything, like the leader of a quorum.
func coordinatorTopic(name string, brokers int) kmsg.CreateTopicsRequestTopic {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for name, value := range map[string]string{
		"cleanup.policy": "compact", "segment.bytes": "104857600", "min.insync.replicas": fmt.Sprint(min(brokers, 2)),
	} {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	for partition := range int32(coordinatorPartitions) {
		t.ReplicaAssignment = append(t.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: partition, Replicas: []int32{1, 2, 3}[:brokers]})
	}
	return t
}

func (b *bench) createTopic(broker *rig.Broker) {
	partitions := max(slices.Max(b.partitions), storedPartitions, b.cappedPartitions)
	b.create(broker, kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: int32(partitions), ReplicationFactor: 1})
}

func (b *bench) create(broker *rig.Broker, t kmsg.CreateTopicsRequestTopic) {
	rig.Retry(b.t, "the topic "+t.Topic, func() error {
		resp, err := rig.Ask[*kmsg.CreateTopicsResponse](broker.Direct,
			&kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 50_000, Topics: []kmsg.CreateTopicsRequestTopic{t}})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
}

// sharedKafka returns a broker that the next mode may use, too. It gets warmer with each mode.
func (b *bench) sharedKafka() *rig.Broker {
	if b.kafka == nil {
		b.kafka = b.startKafka(b.kafkaOwner, 1)[0]
	}
	return b.kafka
}

func (b *bench) stopKafka() {
	b.kafkaOwner.end()
	b.kafka = nil
}

func kafkaServer(brokers ...*rig.Broker) *server {
	first := brokers[0]
	s := &server{
		name: "Kafka", address: rig.Address(first.Client.Address), isKafka: true, broker: first,
		kill: func() { first.Kill() }, launch: first.Launch, // each start replaces the embedded Process
	}
	for _, broker := range brokers {
		s.processes = append(s.processes, broker)
	}
	return s
}

// startUpstream starts a broker for kcoords that coordinate only. So they use none of the measured Kafka's CPU time.
func (b *bench) startUpstream() *rig.Broker {
	broker := rig.Dev(b.t)
	b.createTopic(broker)
	// Kafka has these topics. Without them, kcoord would list all of the broker's names to find the owner of a new one.
	for _, name := range []string{"__consumer_offsets", "__transaction_state"} {
		b.create(broker, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: coordinatorPartitions, ReplicationFactor: 1})
	}
	return broker
}

// alone runs a function while a server's bystander is stopped.
func (b *bench) alone(s *server, f func()) {
	if s.bystander != nil {
		b.check(unix.Kill(s.bystander.PID(), unix.SIGSTOP))
		defer func() { b.check(unix.Kill(s.bystander.PID(), unix.SIGCONT)) }()
	}
	f()
}

func (b *bench) kcoordSettings() rig.Settings {
	settings := rig.Settings{"group.initial.rebalance.delay.ms": "0", "transaction.offset.commit.legacy": "allow"}
	maps.Copy(settings, b.common)
	maps.Copy(settings, b.settings)
	return settings
}

// newKcoord returns a gateway that is not started.
func (b *bench) newKcoord(upstream *rig.Broker) *rig.Node {
	n := rig.NewGateway(upstream, b.kcoordSettings())
	n.Env = b.env
	return n
}

// startKcoord starts a single node or a quorum of three. An empty executable is the current build.
func (b *bench) startKcoord(upstream *rig.Broker, nodes int, executable string) *rig.Cluster {
	all := make([]*rig.Node, nodes)
	for i := range all {
		all[i] = b.newKcoord(upstream)
		all[i].Executable = executable
	}
	c := rig.Alone(all[0])
	if nodes > 1 {
		c = rig.QuorumOf(all...)
		c.Form()
	}
	c.Start()
	return c
}

// startKcoordWith starts a single node with additional settings.
func (b *bench) startKcoordWith(upstream *rig.Broker, settings rig.Settings) *rig.Cluster {
	n := b.newKcoord(upstream)
	maps.Copy(n.Settings, settings)
	c := rig.Alone(n)
	c.Start()
	return c
}

// metric returns the value of one of kcoord's metrics.
func (b *bench) metric(s *server, name string) (value float64) {
	metrics, err := s.kcoord.Metrics()
	b.checkServer(s, err)
	_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		b.t.Fatalf("%s: reading the metric %s: %v", s.name, name, err)
	}
	return value
}

func kcoordServer(name string, c *rig.Cluster) *server {
	leader := c.Leader()
	s := &server{name: name, address: leader.Address, kcoord: leader, kill: leader.Kill, launch: leader.Start}
	for _, n := range c.Nodes {
		s.processes = append(s.processes, n)
	}
	return s
}

// startPair starts the reference and the current kcoord. The reference is Kafka, unless -against names another kcoord.
func (b *bench) startPair(nodes int, upstream *rig.Broker, kafka func() rig.Brokers) []*server {
	start := func(name, executable string) *server {
		s := kcoordServer(name, b.startKcoord(upstream, nodes, executable))
		s.broker = upstream
		return s
	}
	if b.against != "" {
		return []*server{start("other kcoord", b.against), start("kcoord", "")}
	}
	var mirrorBroker process = upstream
	if upstream.Dev != nil {
		mirrorBroker = upstream.Dev
	}
	reference := kafkaServer(kafka()...)
	reference.bystander = mirrorBroker // otherwise kcoord's mirror would work off its backlog on Kafka's cores
	return []*server{reference, start("kcoord", "")}
}

func (b *bench) pairWithSharedKafka() []*server {
	return b.startPair(1, b.startUpstream(), func() rig.Brokers { return rig.Brokers{b.sharedKafka()} })
}

func (b *bench) pairWithOwnKafka(nodes int) []*server {
	return b.startPair(nodes, b.startUpstream(), func() rig.Brokers { return b.startKafka(b.t, nodes) })
}
