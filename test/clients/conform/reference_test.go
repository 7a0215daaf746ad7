//go:build kafka && full

package conform

import (
	"flag"
	"slices"
	"testing"

	"github.com/kcoord/kcoord/test/clients/conform/scenario"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	all    = flag.Bool("all", false, "run all crash and quorum scenarios in the TestReference tests")
	record = flag.Bool("record", false, "write the transcripts of the TestReference tests to testdata")
)

// The comments on these scenarios give the origins of their transcripts.
var (
	kafkaIsWrong    = exclusion{"Kafka 4.4.0 has these bugs", []string{"better/.*"}}
	oldKafkaIsWrong = exclusion{"Kafka 3.9.1 has these bugs", []string{"legacy/better-.*"}}
	needZooKeeper   = exclusion{"Kafka needs ZooKeeper for them", []string{"legacy/offsets-of-version-0"}}
)

// sample removes the scenarios that take long with Kafka, except for some, unless -all is set.
func sample(scenarios []scenario.Scenario, keep string) []scenario.Scenario {
	return slices.DeleteFunc(scenarios, func(s scenario.Scenario) bool {
		return !*all && s.NeedsOwnTarget() && !matches(keep, s)
	})
}

func referenceSettings() rig.Settings {
	s := brokerSettings()
	s["transaction.partition.verification.enable"] = "true"
	return s
}

// TestReferenceBroker runs the controller in a separate process, which stays up. If both roles restart together, Kafka
// loses transaction markers.
func TestReferenceBroker(t *testing.T) {
	nodes := rig.NewBrokers(t, 2, referenceSettings())
	controller, broker := nodes[0], nodes[1]
	listener := "CONTROLLER://" + controller.Settings["controller.quorum.bootstrap.servers"]
	controller.Settings["process.roles"] = "controller"
	controller.Settings["listeners"], controller.Settings["advertised.listeners"] = listener, listener
	controller.Launch()
	broker.Start()
	target := scenario.Target{Address: broker.Client.Address, Restart: func() error {
		broker.Kill()
		broker.Start()
		return nil
	}}
	scenarios := sample(pick(t, coordinatorScenarios+"|"+brokerScenarios, kafkaIsWrong), "bugs/crash/deleted-stays-deleted")
	suite{scenarios: scenarios, shared: target, record: *record}.run(t)
}

func TestReferenceLegacy(t *testing.T) {
	broker := rig.NewBrokers(t, 1, referenceSettings())[0]
	broker.ClassPath = rig.Jars(t, "3.9.1")
	// The check can remove a new group during its first commit, which then gets COORDINATOR_NOT_AVAILABLE.
	broker.Settings["offsets.retention.check.interval.ms"] = "86400000"
	broker.Start()
	suite{
		scenarios: pick(t, "^legacy/", oldKafkaIsWrong, needZooKeeper),
		shared:    scenario.Target{Address: broker.Client.Address},
		record:    *record,
	}.run(t)
}

func TestReferenceQuorum(t *testing.T) {
	suite{
		scenarios: sample(pick(t, "^quorum/"), "quorum/add-absent"),
		private:   func(t *testing.T) scenario.Target { return scenario.Target{Cluster: newControllers(t).run} },
		atOnce:    1,
		record:    *record,
	}.run(t)
}
