//go:build kafka && full

package securitytest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// TestLifeOfACluster takes three brokers from 3.9 to 4.4 and partly back, with kafka-features through a quorum of
// sidecars. Two exactly-once applications run meanwhile: kcoord coordinates one, and the brokers the other.
func TestLifeOfACluster(t *testing.T) {
	k := newCluster(t, 3, rig.Settings{"broker.session.timeout.ms": "60000"})
	k.Brokers[0].FormatFlags = append(k.Brokers[0].FormatFlags, "--release-version", "3.9")
	k.start(t)
	l := &life{t: t, cluster: k, nodes: startQuorum(t, k.Brokers, func(b *rig.Broker) rig.Settings {
		return rig.Merge(sidecarSettings(b), rig.Settings{"broker.groups": "at-broker", "broker.transactional.ids": "at-broker"})
	})}
	l.input = l.newTopic("input")
	feeding, stopFeeding := context.WithCancel(t.Context())
	defer stopFeeding()
	fed := make(chan int64, 1)
	go func() {
		count, _ := l.input.Feed(feeding, 100*time.Millisecond)
		fed <- count
	}()
	own, brokers := l.newApp("in-kcoord"), l.newApp("at-broker")
	progress := func() { own.awaitProgress(); brokers.awaitProgress() }
	progress()

	l.tool("admin", "describe", true, `metadata.version .*FinalizedVersionLevel: 3.9-IV0`)
	l.tool("alice", "upgrade --release-version 4.4", false, `(?i)authoriz|ALTER permission`)
	l.tool("alice", "downgrade --metadata 3.7", false, `(?i)authoriz|ALTER permission`)
	l.expect("metadata.version", 21, "4.4-IV2")
	l.tool("admin", "downgrade --metadata 3.7", true, `metadata.version was downgraded to 19`)
	l.expect("metadata.version", 19, "4.4-IV2")
	progress()

	l.tool("admin", "upgrade --release-version 4.4 --dry-run", true, `metadata.version can be upgraded to 33`)
	l.expect("metadata.version", 19, "4.4-IV2")
	l.tool("admin", "upgrade --release-version 4.4", true, `metadata.version was upgraded to 33`)
	l.expect("metadata.version", 33, "4.4-IV2")
	l.expect("transaction.version", 2, "2")
	progress()
	own.expectNoErrors()
	brokers.expectNoErrors()

	leader := l.nodes[awaitLeader(t, l.nodes)]
	leader.CrashAndRestart()
	leader.AwaitReady()
	own.restart(rig.Consumer) // new producers use transaction version 2
	brokers.restart(rig.Consumer)
	progress()

	l.tool("admin", "downgrade --metadata 3.9 --unsafe", false, `Unsafe metadata downgrade is not supported`)
	l.tool("admin", "downgrade --feature transaction.version=0", false, `In kcoord: .*in-kcoord.*At the brokers: .*at-broker`)
	l.tool("admin", "downgrade --feature group.version=0 --dry-run", false, `In kcoord: 1 consumer group .*in-kcoord.*At the brokers: .*at-broker`)
	k.Revoke(t, "kcoord")
	l.tool("admin", "downgrade --feature group.version=0", false, `cannot check the brokers' records.*kcoord downgrade --source`)
	k.Grant(t, "kcoord", rig.AccountRights...)
	l.expect("metadata.version", 33, "4.4-IV2")
	l.expect("transaction.version", 2, "2")
	l.expect("group.version", 1, "1")
	progress()

	// As the manual says, the consumer protocol can be turned off without a loss once all members are classic.
	own.restart(rig.Classic)
	brokers.restart(rig.Classic)
	progress()
	l.tool("admin", "downgrade --feature group.version=0", true, `group.version was downgraded to 0`)
	l.expect("group.version", 0, "0")
	l.tool("admin", "downgrade --feature transaction.version=1", true, `transaction.version was downgraded to 1`)
	progress()
	own.expectNoErrors()
	brokers.expectNoErrors()

	// Kafka cannot start the brokers' producer again after this downgrade, so that application ends first.
	stopFeeding()
	brokers.finish(<-fed)
	l.tool("admin", "downgrade --feature transaction.version=0 --unsafe", true, `transaction.version was downgraded to 0`)
	l.expect("transaction.version", 0, "0")
	own.restart(rig.Classic)
	rig.Check(t, k.superUser.ProduceSync(t.Context(), &kgo.Record{Topic: l.input.Name}).FirstErr())
	own.finish(brokers.copied + 1)
}

// life has the parts of TestLifeOfACluster.
type life struct {
	*cluster
	t     *testing.T
	nodes []*node
	input txnworker.Topic
}

func (l *life) newTopic(name string) txnworker.Topic {
	l.createTopics(l.t, 1, name)
	return txnworker.Topic{Broker: l.at["PLAINTEXT"], Name: name, Partitions: 1}
}

// tool runs kafka-features. It bootstraps at a follower, and then chooses a node by itself.
func (l *life) tool(user, command string, succeeds bool, pattern string) {
	l.t.Helper()
	login := rig.WriteProperties(l.t, rig.Settings{
		"security.protocol": "SASL_SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": rig.SecuredFile("ca.crt"), "sasl.mechanism": "SCRAM-SHA-512",
		"sasl.jaas.config": fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%[1]q;", user),
	})
	follower := l.nodes[(awaitLeader(l.t, l.nodes)+1)%len(l.nodes)]
	out, err := rig.Tool(l.t, "org.apache.kafka.tools.FeatureCommand",
		append([]string{"--bootstrap-server", follower.at["SIDECAR"], "--command-config", login}, strings.Fields(command)...)...)
	if (err == nil) != succeeds {
		l.t.Fatalf("kafka-features %s as %s: %v\n%s", command, user, err, out)
	}
	rig.Expect(l.t, out, pattern)
}

// expect checks the level of the cluster at each broker and each node, and that of kcoord's own records.
func (l *life) expect(feature string, ofCluster int16, own string) {
	l.t.Helper()
	for i, n := range l.nodes {
		conn := sidecarIdentities[0].connect(l.t, n.at)
		rig.Retry(l.t, fmt.Sprint(feature, " ", ofCluster), func() error {
			levels, err := l.Brokers[i].Direct.Features()
			req := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "test", ClientSoftwareVersion: "1"}
			resp, askErr := rawclient.Do(conn, req, &kmsg.ApiVersionsResponse{})
			if err := errors.Join(err, askErr); err != nil {
				return err
			}
			if shown := features.Level(resp, feature); levels[feature] != ofCluster || shown != ofCluster {
				return fmt.Errorf("broker %d has %d, and its sidecar shows %d", n.ID, levels[feature], shown)
			}
			return nil
		})
	}
	rig.Expect(l.t, l.nodes[0].ask(l.t, "downgrade", "status"), `(?m)^`+feature+" "+own+"$")
}

// app is an exactly-once application whose group and transactional id have the same name.
type app struct {
	*life
	worker *txnworker.Worker
	output txnworker.Topic
	stop   func()
	copied int64 // set by finish

	mu     sync.Mutex
	errors error // since the latest restart
}

func (l *life) newApp(name string) *app {
	a := &app{life: l, output: l.newTopic(name), stop: func() {}}
	a.worker = &txnworker.Worker{ID: name, Group: name, Input: l.input.Name, Output: name, OnError: func(err error) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.errors = errors.Join(a.errors, err)
	}}
	l.t.Cleanup(func() { a.stop() })
	a.restart(rig.Classic)
	return a
}

func (a *app) restart(p rig.Protocol) {
	a.stop()
	var seeds []string
	for _, n := range a.nodes {
		seeds = append(seeds, n.at["SIDECAR"])
	}
	a.worker.Options, a.errors = p.Franz(withSCRAM.on("SIDECAR").options(seeds...)...), nil
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { a.worker.Run(ctx) })
	a.stop = func() { cancel(); running.Wait() }
}

func (a *app) awaitProgress() {
	a.t.Helper()
	before := a.worker.Commits()
	rig.Await(a.t, "transactions of "+a.worker.ID, func() bool { return a.worker.Commits() > before+2 })
}

func (a *app) expectNoErrors() {
	a.t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.errors != nil {
		a.t.Errorf("%s has seen errors: %v", a.worker.ID, a.errors)
	}
}

// finish waits until the application has copied all records, and checks that the output has each one once.
func (a *app) finish(records int64) {
	a.t.Helper()
	rig.AwaitOffsets(a.t, withSCRAM.on("SIDECAR").client(a.t, a.nodes[0].at), a.worker.Group, records)
	a.stop()
	a.copied = records
	rig.Check(a.t, a.output.Check(testContext(a.t), []int64{records}))
}
