//go:build kafka

package conform

import (
	"maps"
	"testing"

	"github.com/kcoord/kcoord/test/rig"
)

// brokerSettings returns the settings of a Kafka with a single broker.
func brokerSettings() rig.Settings {
	all := rig.Settings{
		"num.partitions": "4", "offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "4",
		"offsets.topic.replication.factor": "1", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
	}
	maps.Copy(all, settings)
	return all
}

func TestSidecar(t *testing.T) {
	t.Parallel()
	broker := rig.NewBrokers(t, 1, brokerSettings())[0]
	sidecar := rig.NewSidecar(broker, nil)
	broker.Start()
	suite{scenarios: pick(t, coordinatorScenarios+"|^legacy/"), shared: start(t, sidecar)}.run(t)
}
