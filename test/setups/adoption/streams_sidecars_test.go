//go:build kafka && full

package adoption

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestBrokerGroupsThroughSidecars also sends the brokers' own requests about share groups through the sidecars.
func TestBrokerGroupsThroughSidecars(t *testing.T) {
	brokers := rig.NewBrokers(t, 3, quickGroups(rig.Settings{
		"inter.broker.listener.name": "PLAINTEXT", "offsets.topic.num.partitions": "6", "share.coordinator.state.topic.num.partitions": "3",
	}))
	quorum := rig.StartSite(rig.Sidecars, brokers, quickGroups(nil)).Kcoord
	checkBrokerGroups(t, brokers[0], quorum, quorum.CrashAndRestartLeader)
}
