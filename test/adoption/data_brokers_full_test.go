//go:build kafka && full

package adoption

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/rig"
)

// TestBesideCoordinatorBrokers has a data broker, which adds and verifies the partitions of transactions through the
// sidecars. Two of the three sidecars are followers, and the names are spread over all of them.
func TestBesideCoordinatorBrokers(t *testing.T) {
	split := rig.NewSplit(t, 1, 3, quickGroups(rig.Settings{
		"offsets.topic.num.partitions": "6", "transaction.state.log.num.partitions": "3", "share.coordinator.state.topic.num.partitions": "3",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	}), quickGroups(txnsAtBroker))
	split.Start()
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
	})
	t.Run("streams-and-share", func(t *testing.T) {
		checkBrokerGroups(t, data.For(t), split.Kcoord, func() { restartLeader(split.Kcoord) })
	})
}
