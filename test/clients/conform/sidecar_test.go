//go:build kafka

package conform

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// brokerScenarios matches the scenarios of groups that kcoord leaves to the broker.
const brokerScenarios = `^(streams|share)/`

// brokerSettings returns the settings of a Kafka with a single broker.
func brokerSettings() rig.Settings {
	all := rig.Settings{
		"num.partitions": "4", "offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "4",
		"offsets.topic.replication.factor": "1", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
		"share.coordinator.state.topic.num.partitions": "4", "share.coordinator.state.topic.replication.factor": "1",
		"share.coordinator.state.topic.min.isr":    "1",
		"group.streams.initial.rebalance.delay.ms": "0", "group.share.initialize.retry.interval.ms": "1000",
	}
	for _, prefix := range []string{"group.streams.", "group.share."} {
		for name, value := range map[string]string{
			"min.session.timeout.ms": "500", "session.timeout.ms": "60000", "min.heartbeat.interval.ms": "100", "heartbeat.interval.ms": "200",
			"max.size": "20", "assignment.interval.ms": "1000",
		} {
			all[prefix+name] = value
		}
	}
	return rig.Merge(all, settings)
}

func TestSidecar(t *testing.T) {
	t.Parallel()
	broker := rig.NewBrokers(t, 1, brokerSettings())[0]
	sidecar := rig.NewSidecar(broker, nil)
	broker.Start()
	own := suite{scenarios: pick(t, coordinatorScenarios+"|^legacy/"), shared: start(t, sidecar)}
	passed := suite{scenarios: pick(t, brokerScenarios), shared: own.shared, atOnce: 8}
	own.afterEach = func(t *testing.T) { sidecar.ExpectNothingPassed(t) }
	hasRun := own.runSelected(t)
	if !passed.runSelected(t) && !hasRun {
		t.Fatal("no scenario was selected")
	}
}
