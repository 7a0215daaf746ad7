//go:build kafka && full

package oldclients

import (
	"maps"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestGateway(t *testing.T) {
	s := rig.StartSite(rig.Gateway, rig.NewBrokers(t, 1, brokerSettings), kcoordSettings)
	runAll(t, s.Broker(), s.Node())
}

// TestQuorum tells the clients only about a follower.
func TestQuorum(t *testing.T) {
	b := rig.StartBrokers(t, 1, brokerSettings)[0]
	settings := maps.Clone(kcoordSettings)
	settings["quorum.fetch.timeout.ms"] = "60000" // a busy machine must not cause an election
	c := rig.StartQuorum(b, settings)
	runAll(t, b, c.Others(c.Leader())[0])
}

// TestPlain runs the clients that know PLAIN. Most of them send SaslHandshake 0 and raw tokens.
func TestPlain(t *testing.T) {
	secured := rig.NewSecured(t, 1, brokerSettings)
	secured.Start()
	secured.GrantDefaults(t)
	b := secured.Brokers[0]
	n := rig.NewGateway(b, kcoordSettings)
	maps.Copy(n.Settings, b.Login("SCRAM-SHA-512", "kcoord"))
	n.Start()
	n.AwaitReady()
	for _, c := range []client{
		java("0.10.0.1", "snappy"), java("0.10.2.2", "gzip"), java("0.11.0.3", "gzip"), sarama, kafkaPython("0.10"), kafkaNode,
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, b, n, "alice")
		})
	}
}
