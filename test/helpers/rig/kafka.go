package rig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
)

// Listener is a listener of a broker.
type Listener struct {
	Name, Protocol      string
	Address, Advertised string

	loopback string // see SharedPorts
}

// Brokers is a cluster of Apache Kafka. The ids begin at 1, and broker 1 is also the controller.
type Brokers []*Broker

// NewBrokers returns brokers that are not started, so that the caller can change their fields. The settings may be nil.
// Each broker has the listener PLAINTEXT for clients, and INTERNAL for the other brokers and the rig.
//
// The brokers do not verify the partitions of transactions, as a gateway requires. A layout whose sidecars serve the other brokers
// turns the Verification on. A Kafka that is a reference needs it too.
func NewBrokers(t T, count int, settings Settings) Brokers {
	t.Helper()
	createArchive(t)
	return newBrokers(t, count, settings)
}

func newBrokers(t T, count int, settings Settings) Brokers {
	t.Helper()
	brokers := make(Brokers, count)
	replicas := strconv.Itoa(min(count, 3))
	var controller string
	for i := range brokers {
		b := &Broker{ID: i + 1, ClassPath: Jars(t, KafkaVersion), JVM: quickJVM(), t: t, cluster: brokers}
		b.Client = b.Listen("PLAINTEXT", "PLAINTEXT")
		b.Direct = Address(b.Listen("INTERNAL", "PLAINTEXT").Address)
		roles := "broker"
		if i == 0 {
			roles, controller = "broker,controller", b.Listen("CONTROLLER", "PLAINTEXT").Address
		}
		b.Settings = Settings{
			"node.id": strconv.Itoa(b.ID), "process.roles": roles, "log.dirs": t.TempDir(),
			"controller.quorum.bootstrap.servers":       controller,
			"controller.listener.names":                 "CONTROLLER",
			"inter.broker.listener.name":                "INTERNAL",
			"offsets.topic.replication.factor":          replicas,
			"transaction.state.log.replication.factor":  replicas,
			"transaction.state.log.min.isr":             strconv.Itoa(min(count, 2)),
			"transaction.partition.verification.enable": "false",
			"log.cleaner.dedupe.buffer.size":            "8388608",
		}
		maps.Copy(b.Settings, settings)
		brokers[i] = b
	}
	return brokers
}

// StartBrokers starts the result of NewBrokers.
func StartBrokers(t T, count int, settings Settings) Brokers {
	t.Helper()
	brokers := NewBrokers(t, count, settings)
	brokers.Start()
	return brokers
}

// Start starts the brokers that do not run, all at once, and waits until they serve clients.
func (brokers Brokers) Start() {
	for _, b := range brokers {
		if !b.Runs() {
			b.Launch()
		}
	}
	for _, b := range brokers {
		b.awaitReady()
	}
}

// AwaitPreferredLeaders waits until all replicas are in sync, and elects the first one of each partition.
func (brokers Brokers) AwaitPreferredLeaders() {
	b := brokers[0]
	b.t.Helper()
	Retry(b.t, "the preferred leaders", func() error {
		resp, err := Ask[*kmsg.MetadataResponse](b.Direct, &kmsg.MetadataRequest{Version: 4})
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if len(p.ISR) < len(p.Replicas) || p.Leader != p.Replicas[0] {
					_, err = Ask[*kmsg.ElectLeadersResponse](b.Direct, &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: 10_000})
					return errors.Join(err, fmt.Errorf("%s-%d has the leader %d, and %v in sync", *topic.Topic, p.Partition, p.Leader, p.ISR))
				}
			}
		}
		return err
	})
}

// Listen adds a listener on a free port. The caller may change it before the broker starts.
func (b *Broker) Listen(name, protocol string) *Listener {
	address := freeport.Address()
	l := &Listener{Name: name, Protocol: protocol, Address: address, Advertised: address}
	b.listeners = append(b.listeners, l)
	return l
}

// Start starts or restarts the broker, and waits until it serves clients.
func (b *Broker) Start() { Brokers{b}.Start() }

// Launch is like Start, but does not wait.
func (b *Broker) Launch() {
	b.t.Helper()
	file := b.PropertiesFile()
	if _, err := os.Stat(filepath.Join(b.Settings["log.dirs"], "meta.properties")); err != nil && b.Settings["zookeeper.connect"] == "" {
		b.format(file)
	}
	// The test's context ends before its cleanups, which may need the broker.
	args := slices.Concat(b.Wrapper, currentJVM.command(context.Background(), b.JVM, b.ClassPath, "kafka.Kafka", file).Args)
	b.Process = Background(b.t, b.String(), exec.Command(args[0], args[1:]...))
}

// Stop shuts the broker down cleanly.
func (b *Broker) Stop() {
	b.t.Helper()
	Check(b.t, b.Signal(syscall.SIGTERM))
	Await(b.t, b.String()+" to stop", func() bool { return !b.Runs() })
}

// PropertiesFile writes the broker's server.properties, and returns its path.
func (b *Broker) PropertiesFile() string {
	var listeners, advertised, protocols []string
	if b.ID != 1 {
		protocols = []string{"CONTROLLER:PLAINTEXT"}
	}
	for _, l := range b.listeners {
		listeners = append(listeners, l.Name+"://"+l.Address)
		advertised = append(advertised, l.Name+"://"+l.Advertised)
		protocols = append(protocols, l.Name+":"+l.Protocol)
	}
	all := Settings{
		"listeners": strings.Join(listeners, ","), "advertised.listeners": strings.Join(advertised, ","),
		"listener.security.protocol.map": strings.Join(protocols, ","),
	}
	maps.Copy(all, b.Settings)
	return WriteProperties(b.t, all)
}

func (b *Broker) format(file string) {
	b.t.Helper()
	mode := "--no-initial-controllers"
	if b.ID == 1 {
		mode = "--standalone"
	}
	args := []string{"kafka.tools.StorageTool", "format", mode, "-t", cmp.Or(b.ClusterID, "AAAAAAAAAAAAAAAAAAAAAQ"), "-c", file}
	if out, err := Java(b.t.Context(), b.ClassPath, append(args, b.FormatFlags...)...).CombinedOutput(); err != nil {
		b.t.Fatalf("formatting %s: %v: %s", b, err, out)
	}
}

func (b *Broker) awaitReady() {
	b.t.Helper()
	Await(b.t, b.String()+" to start", func() bool {
		if !b.Runs() {
			b.t.Fatalf("%s exited during the start", b)
		}
		resp, _ := Ask[*kmsg.MetadataResponse](b.Direct, &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{}})
		return slices.ContainsFunc(resp.Brokers, func(known kmsg.MetadataResponseBroker) bool { return int(known.NodeID) == b.ID })
	})
}

var (
	sharedKafkaInUse sync.Mutex
	sharedKafka      = sync.OnceValue(func() *Broker {
		b := NewBrokers(Shared(), 1, nil)[0]
		b.Client.Advertised = freeport.Address()
		b.Start()
		return b
	})
)

// Kafka returns the Apache Kafka that the tests of a package share, behind a proxy that can delay requests. The first
// call starts it. Tests use it one at a time, because their proxies listen on its advertised address.
func Kafka(t testing.TB) *Broker {
	t.Helper()
	sharedKafkaInUse.Lock()
	t.Cleanup(sharedKafkaInUse.Unlock)
	b := sharedKafka().For(t)
	b.Proxy = lateproxy.StartAt(t, b.Client.Advertised, b.Client.Address)
	return b
}
