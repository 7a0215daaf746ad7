//go:build kafka && full

package watchtest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestExpiry waits for Kafka's shortest retention time, which is a minute. The log has the same tombstones as after a
// deletion, so kcoord needs the broker's settings.
func TestExpiry(t *testing.T) {
	t.Parallel()
	s := rig.NewSecured(t, 1, brokerSettings(rig.Settings{"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000"}))
	s.Start()
	b := s.Brokers[0]
	g := newGroup(t, b, "expired")
	g.consume(100)
	s.Grant(t, "kcoord", rig.OnTopic(offsetsTopic, read))
	n := rig.NewWatch(b, rig.Settings{"upstream": b.Listeners()["SECURE"].Address})
	n.Flags = []string{"--command-config", commandConfig(t, "kcoord")}
	rig.Await(t, "the expiry", func() bool { return len(g.offsets()) == 0 })
	n.Start()
	g.expectChanges(n, "group-deleted 100>")

	n.LoseDisk()
	s.Grant(t, "kcoord", rig.OnCluster(kmsg.ACLOperationDescribeConfigs))
	n.Start()
	g.expectChanges(n, "group-expired 100>")
}
