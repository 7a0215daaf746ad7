//go:build kafka && full

package adoption

import (
	"errors"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// startProcessCopier starts the application of Java or librdkafka. A call that times out is a failure, although Java's repeats it.
func startProcessCopier(library string) startCopier {
	return func(t *testing.T, bootstrap, name string) copier {
		p := rig.Background(t, "the copier", apps.App{
			Library: library, Kind: apps.Copy, Bootstrap: strings.Split(bootstrap, ","), Name: name, Input: name + "-in", Output: name + "-out",
			// After a move with --now, Java can throw UnknownProducerIdException, which is an OutOfOrderSequenceException.
			Settings: rig.Settings{"app.always.abort": "true", "app.own.position": "true", "app.no.retries": "true", "consumer.heartbeat.interval.ms": "500"},
		}.Command(t))
		return copier{
			commits: func() int { return strings.Count(p.Log(), "\ncommitted") },
			failure: func() error {
				if p.Runs() && !strings.Contains(p.Log(), "\ntimeout:") {
					return nil
				}
				return errors.New("the copier has exited or timed out")
			},
			stop: p.Kill,
		}
	}
}

var startJavaCopier, startLibrdkafkaCopier = startProcessCopier("java"), startProcessCopier("librdkafka")

// librdkafka only has transaction version 1. TestTxnRoundTrips has franz-go with version 2.
func TestTxnRoundTripsOfLibraries(t *testing.T) {
	for _, c := range []struct {
		name, version string
		start         startCopier
	}{
		{"java-2", "2", startJavaCopier}, {"java-1", "1", startJavaCopier}, {"librdkafka", "1", startLibrdkafkaCopier}, {"franz-1", "1", startFranzCopier},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			settings := rig.Settings{"transaction.version": c.version}
			maps.Copy(settings, txnsAtBroker)
			g := startGateway(t, settings)
			startCopying(t, g.broker, rig.Alone(g.Node), c.start).roundTrips(c.version)
		})
	}
}

// A running franz-go producer keeps transaction version 2, which needs Produce 12.
func TestSettingOfVersion1UnderARunningProducer(t *testing.T) {
	for owner, settings := range map[string]rig.Settings{"broker": txnsAtBroker, "kcoord": {}} {
		t.Run(owner, func(t *testing.T) {
			t.Parallel()
			g := startGateway(t, settings)
			topic := txnworker.Topic{Broker: string(g.broker.Direct), Name: nameOf(t), Partitions: 1}
			rig.Retry(t, "the topic", func() error { return topic.Create(t.Context(), 1) })
			producer := g.Address.Franz(t, kgo.TransactionalID(topic.Name), kgo.DefaultProduceTopic(topic.Name), kgo.AlwaysRetryEOF())
			transact := func(value string, end kgo.TransactionEndTry) {
				rig.Check(t, errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(),
					producer.EndTransaction(t.Context(), end)))
			}
			transact("before", kgo.TryCommit)
			g.Stop()
			g.Settings["transaction.version"] = "1"
			g.Start()
			g.AwaitReady()
			transact("aborted", kgo.TryAbort)
			transact("after", kgo.TryCommit)
			got, err := topic.ReadCommitted(t.Context())
			if err != nil || !slices.Equal(got[0], []string{"before", "after"}) {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

// The leader is killed when a move is logged. The next one finishes or undoes it.
func TestTxnMovesWithKilledLeader(t *testing.T) {
	t.Parallel()
	broker := sharedBrokers()[0].For(t)
	quorum := rig.StartQuorum(broker, quickGroups(txnsAtBroker))
	c := startCopying(t, broker, quorum, startJavaCopier)
	for _, verb := range []string{"take", "give-back"} {
		leader := quorum.Leader()
		moves := strings.Count(leader.Log(), "moving a transactional id")
		command := rig.Background(t, "txns "+verb, exec.Command(rig.Executable(t), "txns", verb, c.name, "--yes", "--admin", leader.Settings["admin"]))
		rig.Await(t, "the move", func() bool { return strings.Count(leader.Log(), "moving a transactional id") > moves })
		leader.Kill()
		command.Kill()
		c.awaitProgress("a failover during txns " + verb)
		leader.Start()
		c.move("txns", verb)
		c.awaitProgress("txns " + verb)
	}
	c.finish()
}

// The broker's own AddPartitionsToTxn and WriteTxnMarkers come through a sidecar if it uses the clients' listener.
func TestTxnRoundTripsBehindASidecar(t *testing.T) {
	brokers := rig.NewBrokers(t, 1, quickGroups(rig.Settings{
		"inter.broker.listener.name": "PLAINTEXT", "offsets.topic.num.partitions": "70", "transaction.state.log.num.partitions": "1",
	}))
	s := rig.StartSite(rig.Sidecars, brokers, quickGroups(txnsAtBroker))
	startCopying(t, s.Broker(), s.Kcoord, startFranzCopier).roundTrips("2")
}
