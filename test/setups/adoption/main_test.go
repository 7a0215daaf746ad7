//go:build kafka

package adoption

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// heartbeat is the interval of consumer groups, at the brokers and at kcoord. It is also the time after which
// librdkafka gives up a ConsumerGroupHeartbeat.
const heartbeat = time.Second

// sharedBrokers starts the brokers at its first call.
var sharedBrokers = sync.OnceValue(func() rig.Brokers {
	return rig.StartBrokers(rig.Shared(), 3, quickGroups(rig.Settings{
		"offsets.topic.num.partitions": "6", "transaction.state.log.num.partitions": "3", "share.coordinator.state.topic.num.partitions": "3",
	}))
})

// quickGroups returns the settings for short rebalances, followed by others. They suit both Kafka and kcoord.
func quickGroups(others rig.Settings) rig.Settings {
	return rig.Merge(rig.Settings{"group.initial.rebalance.delay.ms": "0"}.WithHeartbeats(heartbeat), others)
}

// gateway is a test's own kcoord in front of the shared brokers.
type gateway struct {
	*rig.Node
	broker *rig.Broker // creates topics for the test; its field Direct bypasses kcoord
}

// startGateway starts a gateway with an empty data folder. The settings may be nil.
func startGateway(t *testing.T, settings rig.Settings) *gateway {
	t.Helper()
	broker := sharedBrokers()[0].For(t)
	g := &gateway{Node: rig.NewGateway(broker, quickGroups(settings)), broker: broker}
	g.Start()
	g.AwaitReady()
	return g
}

// nameOf returns a name for a test's topic, group or transactional id.
func nameOf(t *testing.T) string { return strings.ReplaceAll(t.Name(), "/", "-") }
