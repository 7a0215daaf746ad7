//go:build kafka && full

package adoption

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestBesideCoordinatorBrokers has a data broker, which adds and verifies the partitions of transactions through the
// sidecars. Two of the three sidecars are followers, and the names are spread over all of them.
func TestBesideCoordinatorBrokers(t *testing.T) {
	split := rig.NewSplit(t, 1, 3, quickGroups(rig.Settings{
		"offsets.topic.num.partitions": "6", "transaction.state.log.num.partitions": "3", "share.coordinator.state.topic.num.partitions": "3",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	}), quickGroups(txnsAtBroker))
	split.StartSplit()
	data := split.Data[0]
	t.Run("moves", func(t *testing.T) {
		for _, c := range []struct {
			name, version string
			start         startCopier
		}{{"java", "2", startJavaCopier}, {"librdkafka", "1", startLibrdkafkaCopier}, {"franz", "2", startFranzCopier}} {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				startCopying(t, data.For(t), split.Kcoord, func(t *testing.T, _, name string) copier {
					return c.start(t, strings.Join(split.Bootstrap(), ","), name)
				}).roundTrips(c.version)
			})
		}
	})
	t.Run("guard", func(t *testing.T) {
		seed := rig.Address(data.Client.Advertised)
		data.For(t).CreateTopic("guarded", 1, 1)
		rig.Check(t, consumerHeartbeat(t, seed, "guarded", "guarded", 0))
		for _, n := range split.Kcoord.Nodes {
			out, err := rig.Tool(t, "org.apache.kafka.tools.FeatureCommand", "--bootstrap-server", string(n.Address), "downgrade", "--feature", "group.version=0")
			if err == nil || !strings.Contains(out, "guarded") {
				t.Fatalf("the downgrade through %s was not refused: %s", n, out)
			}
		}
		checkBypassedGuard(t, data, split.Kcoord)
	})
	t.Run("streams-and-share", func(t *testing.T) {
		checkBrokerGroups(t, data.For(t), split.Kcoord, split.Kcoord.CrashAndRestartLeader)
	})
}

// checkBypassedGuard turns off group.version at a data broker. Each node must report the group, also after a failover.
func checkBypassedGuard(t *testing.T, data *rig.Broker, c *rig.Cluster) {
	const upgrade, downgrade = 1, 2
	set := func(kind int8, level int16) {
		resp, err := rig.Ask[*kmsg.UpdateFeaturesResponse](rig.Address(data.Client.Advertised), &kmsg.UpdateFeaturesRequest{
			Version: 2, TimeoutMillis: 60_000,
			FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "group.version", MaxVersionLevel: level, UpgradeType: kind}},
		})
		if err != nil || resp.ErrorCode != 0 {
			t.Fatalf("setting group.version=%d: %+v, %v", level, resp, err)
		}
	}
	set(downgrade, 0)
	defer set(upgrade, 1)
	c.CrashAndRestartLeader()
	for _, n := range c.Nodes {
		rig.Await(t, "the warning of "+n.String(), func() bool {
			out, _ := rig.Run(t, n.WithSettings("check")...)
			return strings.Contains(out, "WARN  The cluster is at group.version=0, but") && strings.Contains(out, "(guarded)")
		})
	}
}
