//go:build kafka && full && linux

package securitytest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// machine has a broker whose only listener for clients uses SASL_SSL, and its sidecar.
type machine struct {
	broker           *rig.Broker
	node             *rig.Node
	public, loopback string
}

// machines are a cluster with an exactly-once application.
type machines struct {
	t      *testing.T
	all    []machine
	quorum *rig.Cluster
	worker *txnworker.Worker
}

// newMachines starts nothing.
func newMachines(t *testing.T) *machines {
	brokers := rig.NewBrokers(t, 3, rig.Settings{
		"offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "4", "group.initial.rebalance.delay.ms": "0",
		"broker.session.timeout.ms": "60000", // a busy machine must not fence a broker
		"ssl.keystore.type":         "PEM", "ssl.keystore.location": rig.SecuredFile("server.pem"),
		"listener.name.client.sasl.enabled.mechanisms": "PLAIN",
		"listener.name.client.plain.sasl.jaas.config":  `org.apache.kafka.common.security.plain.PlainLoginModule required user_kcoord="kcoord" user_alice="alice";`,
	})
	s := &machines{t: t}
	var nodes []*rig.Node
	for _, b := range brokers {
		b.Client.Name, b.Client.Protocol = "CLIENT", "SASL_SSL"
		m := machine{broker: b, public: b.Client.Address, loopback: freeport.Address()}
		m.node = rig.NewNode(t, rig.Settings{
			"listener.security.protocol.map": "CLIENT:SASL_SSL", "ssl.keystore.location": rig.SecuredFile("server.pem"),
			"upstream.ssl.truststore.location": rig.SecuredFile("ca.crt"), "upstream.sasl.mechanism": "PLAIN",
			"upstream.sasl.username": "kcoord", "upstream.sasl.password": "kcoord", "broker.groups": ".*", "broker.transactional.ids": ".*",
			"quorum.fetch.timeout.ms": "4000", // or cause an election
		})
		delete(m.node.Settings, "listen")
		s.all, nodes = append(s.all, m), append(nodes, m.node)
	}
	s.quorum = rig.QuorumOf(nodes...)
	return s
}

func (s *machines) start() {
	var brokers rig.Brokers
	for _, m := range s.all {
		brokers = append(brokers, m.broker)
	}
	brokers.Start()
	rig.StartStatic(s.quorum.Nodes)
}

func (m machine) sharePort() {
	m.node.Settings = rig.Merge(m.node.Settings, rig.Settings{
		"sidecar.takes.port": "true", "sidecar.broker.user": fmt.Sprint(os.Geteuid()),
		"listeners": "CLIENT://" + m.public, "upstream": m.loopback, "upstream.security.protocol": "SASL_PLAINTEXT",
	})
}

func (m machine) restartBroker(address, protocol string) {
	m.broker.Stop()
	m.broker.Client.Address, m.broker.Client.Protocol = address, protocol
	m.broker.Start()
}

// copyRecords starts the application. The result stops it, and checks that it has copied each record once.
func (s *machines) copyRecords() (finish func()) {
	t, direct := s.t, s.all[0].broker.Direct
	input, output := txnworker.Topic{Broker: string(direct), Name: "in", Partitions: 3}, txnworker.Topic{Broker: string(direct), Name: "out", Partitions: 3}
	for _, topic := range []txnworker.Topic{input, output} {
		await(t, "a new topic", func(ctx context.Context) error { return topic.Create(ctx, 3) })
	}
	trust := ssltest.Open(t, ssl.Settings{TruststoreLocation: rig.SecuredFile("ca.crt")})
	s.worker = &txnworker.Worker{
		ID: "billing", Group: "billing", Input: input.Name, Output: output.Name, OnError: func(err error) { t.Log(err) },
		Options: []kgo.Opt{
			kgo.SeedBrokers(s.all[0].public, s.all[1].public, s.all[2].public), kgo.DialTLSConfig(trust.ClientConfig(s.all[0].public)),
			kgo.SASL(plain.Auth{User: "alice", Pass: "alice"}.AsMechanism()),
		},
	}
	feeding, stopFeeding := context.WithCancel(t.Context())
	working, stopWorking := context.WithCancel(t.Context())
	var feeder, worker sync.WaitGroup
	var count int64
	var err error
	feeder.Go(func() { count, err = input.Feed(feeding, 500*time.Millisecond) })
	worker.Go(func() { s.worker.Run(working) })
	t.Cleanup(func() { feeder.Wait(); worker.Wait() })
	return func() {
		stopFeeding()
		feeder.Wait()
		rig.Check(t, err)
		await(t, "all copies", func(ctx context.Context) error { return output.Check(ctx, []int64{count, count, count}) })
		stopWorking()
	}
}

// awaitCommits shows that the application does not stall.
func (s *machines) awaitCommits(when string) {
	s.t.Helper()
	began, before := time.Now(), s.worker.Commits()
	rig.Await(s.t, "commits "+when, func() bool { return s.worker.Commits() >= before+3 })
	s.t.Logf("%s, three commits took %s", when, time.Since(began).Round(100*time.Millisecond))
}

// expect repeats a command until its output or its error has a text.
func (s *machines) expect(m machine, want string, succeeds bool, args ...string) {
	s.t.Helper()
	rig.Retry(s.t, fmt.Sprintf("%q from kcoord %s", want, args), func() error {
		out, err := m.node.Admin(args...)
		if (err == nil) != succeeds || !strings.Contains(strings.Join(strings.Fields(fmt.Sprint(out, err)), " "), want) {
			return fmt.Errorf("got %s (error: %w)", out, err)
		}
		s.t.Logf("kcoord %s:\n%s%v", strings.Join(args, " "), out, err)
		return nil
	})
}

func (s *machines) awaitReady(m machine, want string) {
	s.t.Helper()
	s.awaitCommits(fmt.Sprint("after the restart of ", m.broker))
	s.expect(m, want, true, "wait", "--timeout=60s")
}

func (s *machines) move(verb string) {
	s.t.Helper()
	kinds := []string{"txns", "groups"}
	if verb == "give-back" {
		slices.Reverse(kinds)
	}
	for _, kind := range kinds {
		s.expect(s.all[0], "Moved 1", true, kind, verb, "billing", "--yes")
	}
	s.awaitCommits("after the " + verb)
}

func (s *machines) leader() machine {
	var i int
	rig.Await(s.t, "a leader", func() bool {
		i = slices.IndexFunc(s.all, func(m machine) bool { return m.node.HasMetric("kcoord_quorum_leader 1") })
		return i >= 0
	})
	return s.all[i]
}

// TestSidecarsTakeThePortsAndGiveThemBack moves the leader's broker last, and moves it back first.
func TestSidecarsTakeThePortsAndGiveThemBack(t *testing.T) {
	s := newMachines(t)
	for _, m := range s.all {
		m.sharePort()
	}
	s.start()
	finish := s.copyRecords()
	s.awaitCommits("before the move")
	leader := s.leader()
	s.expect(leader, "The broker still has the port "+leader.public, true, "wait")
	order := append(slices.DeleteFunc(slices.Clone(s.all), func(m machine) bool { return m == leader }), leader)

	order[0].restartBroker(order[0].loopback, "SASL_SSL")
	s.expect(order[0], "CLIENT:SASL_PLAINTEXT in the line listener.security.protocol.map", false, "wait")
	for i, m := range order {
		if i == len(order)-1 {
			for _, kind := range []string{"txns", "groups"} {
				s.expect(order[0], fmt.Sprint(m.broker, " has not moved"), false, kind, "take", "billing", "--yes")
			}
			s.expect(order[0], fmt.Sprint("have not moved to loopback: ", m.broker.ID), true, "status", "-o", "wide")
		}
		m.restartBroker(m.loopback, "SASL_PLAINTEXT")
		s.awaitReady(m, "Ready")
	}
	s.move("take")
	s.expect(leader, "Nothing needs attention", true, "status")
	login := rig.WriteProperties(t, rig.Settings{
		"security.protocol": "SASL_SSL", "ssl.truststore.location": rig.SecuredFile("ca.crt"),
		"sasl.mechanism": "PLAIN", "sasl.username": "alice", "sasl.password": "alice",
	})
	s.expect(leader, "this report is about its brokers", true, "downgrade", "--to", rig.KafkaVersion, "--source", leader.public, "--command-config", login)

	leader = s.leader()
	leader.node.Kill()
	leader.broker.Stop() // as systemd does
	leader.node.Start()
	leader.broker.Start()
	s.awaitReady(leader, "Ready")

	s.move("give-back")
	for left := slices.Clone(s.all); len(left) > 0; {
		m := left[max(0, slices.Index(left, s.leader()))]
		m.restartBroker(m.public, "SASL_SSL")
		s.awaitReady(m, "The broker still has the port")
		left = slices.DeleteFunc(left, func(other machine) bool { return other == m })
	}
	s.quorum.Kill()
	s.awaitCommits("without kcoord")
	finish()
}

// TestFromOwnPortToSharedPort begins with the latest release, which coordinates the application.
func TestFromOwnPortToSharedPort(t *testing.T) {
	s := newMachines(t)
	release := rig.BuildRelease(t, rig.LatestRelease)
	for _, m := range s.all {
		m.broker.Client.Advertised, m.node.Executable = freeport.Address(), release
		m.node.Settings = rig.Merge(m.node.Settings, rig.Settings{
			"listeners": "CLIENT://" + m.broker.Client.Advertised, "upstream": m.public, "upstream.security.protocol": "SASL_SSL",
		})
	}
	s.start()
	finish := s.copyRecords()
	s.awaitCommits("at the start")
	s.move("take")
	s.expect(s.all[2], "Node 3 leads", true, "quorum", "transfer", "3") // the leader is upgraded last
	for _, m := range s.all {
		m.broker.Stop()
		m.node.Stop()
		m.sharePort()
		m.node.Executable = ""
		m.node.Start()
		m.broker.Client.Address, m.broker.Client.Advertised, m.broker.Client.Protocol = m.loopback, m.public, "SASL_PLAINTEXT"
		m.broker.Start()
		s.awaitReady(m, "Ready")
	}
	s.expect(s.all[0], "Nothing needs attention", true, "status")
	finish()
}

// TestPortForReplicationIsTakenLater begins with the latest release, whose sidecars have only the clients' ports.
func TestPortForReplicationIsTakenLater(t *testing.T) {
	s := newMachines(t)
	release := rig.BuildRelease(t, rig.LatestRelease)
	for _, m := range s.all {
		m.sharePort()
		m.node.Executable = release
		m.broker.Client.Address, m.broker.Client.Protocol = m.loopback, "SASL_PLAINTEXT"
	}
	s.start()
	finish := s.copyRecords()
	s.awaitCommits("at the start")
	s.move("take")
	restartNode := func(m machine) {
		m.node.Stop()
		if strings.Contains(m.node.Log(), "shutdown.timeout.ms had passed") {
			t.Errorf("%s has waited for a request that could not end", m.node)
		}
		m.node.Start()
		m.node.AwaitReady()
	}

	for _, m := range s.all {
		m.node.Executable = ""
		m.node.Settings = rig.Merge(m.node.Settings, rig.Settings{
			"listeners": fmt.Sprintf("CLIENT://%s,INTERNAL://%s", m.public, m.broker.Direct), "listener.security.protocol.map": "CLIENT:SASL_SSL,INTERNAL:PLAINTEXT",
			"listener.name.internal.upstream": freeport.Address(), "listener.name.internal.upstream.security.protocol": "PLAINTEXT",
		})
		restartNode(m)
		s.awaitReady(m, fmt.Sprint("The broker still has the port ", m.broker.Direct))
		s.expect(s.all[2], "Nothing needs attention", true, "status")
	}
	s.move("give-back")
	s.setVerification("true")
	s.expect(s.all[0], "still has the port of the listener INTERNAL", false, "txns", "take", "billing", "--dry-run")
	s.setVerification("false")
	s.move("take")

	for _, m := range s.all {
		m.broker.Listeners()["INTERNAL"].Address = m.node.Settings["listener.name.internal.upstream"]
		m.restartBroker(m.loopback, "SASL_PLAINTEXT")
		s.awaitReady(m, "Ready")
		s.expect(m, "Nothing needs attention", true, "status")
	}
	s.setVerification("true")
	for _, m := range s.all {
		restartNode(m)
		s.awaitCommits(fmt.Sprint("after the restart of ", m.node))
	}
	s.move("give-back")
	s.move("take")
	s.expect(s.all[0], "Nothing needs attention", true, "status")
	finish()
}

// setVerification waits until all brokers use the value.
func (s *machines) setVerification(value string) {
	admin := kadm.NewClient(s.all[0].broker.Direct.Franz(s.t))
	defer admin.Close()
	await(s.t, "the new setting", func(ctx context.Context) error {
		if _, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: rig.Verification, Value: &value}}); err != nil {
			return err
		}
		all, err := admin.DescribeBrokerConfigs(ctx, 1, 2, 3)
		for _, broker := range all {
			if !slices.ContainsFunc(broker.Configs, func(c kadm.Config) bool { return c.Key == rig.Verification && c.MaybeValue() == value }) {
				return fmt.Errorf("broker %s lacks it", broker.Name)
			}
		}
		return err
	})
}
