//go:build kafka

package watchtest

import (
	"sync"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// brokerSettings returns settings with which groups form quickly, followed by more.
func brokerSettings(more rig.Settings) rig.Settings {
	quick := rig.Settings{"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "3"}.WithHeartbeats(200 * time.Millisecond)
	return rig.Merge(quick, more)
}

var shared = sync.OnceValue(func() *rig.Broker { return rig.StartBrokers(rig.Shared(), 1, brokerSettings(nil))[0] })

// sharedBroker returns a broker that parallel tests use at once. So each kcoord also sees the groups of other tests.
func sharedBroker(t *testing.T) *rig.Broker { return shared().For(t) }

func startWatch(b *rig.Broker) *rig.Node {
	n := rig.NewWatch(b, nil)
	n.Start()
	return n
}
