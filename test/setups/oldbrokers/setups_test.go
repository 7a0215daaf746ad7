//go:build kafka && full

package oldbrokers

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

const verification = "transaction.partition.verification.enable"

var brokerSettings = rig.Settings{
	"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
	"auto.create.topics.enable": "false", verification: "true",
}

func withEachVersion(t *testing.T, test func(t *testing.T, version string)) {
	for _, version := range []string{"2.8.2", "3.9.1"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			test(t, version)
		})
	}
}

func newBrokers(t *testing.T, version string, count int) rig.Brokers {
	brokers := rig.NewBrokers(t, count, brokerSettings)
	brokers.UseZooKeeper(version)
	return brokers
}

func TestWatch(t *testing.T) {
	withEachVersion(t, func(t *testing.T, version string) {
		brokers := newBrokers(t, version, 1)
		brokers.Start()
		n := rig.NewWatch(brokers[0], nil)
		rig.MustRun(t, n.WithSettings("check", "--watch")...)
		n.Start()
		s := &site{Site: rig.NewSite(brokers, rig.Alone(n)), t: t}
		apps := startApps(t, s.Site, brokers[0].Client.Advertised)
		s.restart(brokers[0])
		apps.advance()
		apps.stopAndCheck()
		for _, group := range []string{readers, copiers} {
			s.admin("offsets", "reset", group, "--topic", input, "--to-earliest", "--yes")
			rig.AwaitOffsets(t, apps.client, group, 0)
			s.admin("offsets", "undo", group, "--yes")
		}
		apps.awaitOffsets()
	})
}

// The controller reaches its own broker through the sidecar, because it uses the clients' listener.
func TestSidecar(t *testing.T) {
	withEachVersion(t, func(t *testing.T, version string) {
		brokers := newBrokers(t, version, 1)
		b := brokers[0]
		b.Settings["inter.broker.listener.name"] = b.Client.Name
		b.Start()
		s := newSite(t, rig.NewSite(brokers, rig.Alone(rig.NewSidecar(b, nil))))
		s.check()
		s.startKcoord()
		s.restart(b)
		s.check()
		s.moveInAndOut()
	})
}

// The last broker has never run without its sidecar, so the controller's first requests to it pass through a sidecar that knows
// no brokers. The first broker is the controller until it moves.
func TestSidecarsTakeAllListeners(t *testing.T) {
	withEachVersion(t, func(t *testing.T, version string) {
		brokers := newBrokers(t, version, 3)
		s := newSite(t, rig.NewSite(brokers, rig.SharedPorts(brokers, nil)))
		brokers[0].Start()
		brokers[1].Start()
		s.startKcoord()
		brokers[2].MoveToLoopback()
		brokers[2].Start()
		apps := startApps(t, s.Site, s.Bootstrap()...)
		for _, b := range brokers[:2] {
			s.awaitRefusal(b.String()+" has not moved", "txns", "take", copier, "--yes")
			b.MoveToLoopback()
			s.restart(b)
			apps.advance()
		}

		s.admin("txns", "take", copier, "--yes")
		apps.restartCopier()
		s.awaitOwner("kcoord", "txns", copier)
		s.admin("groups", "take", ".*", "--yes")
		for _, n := range s.Kcoord.Nodes {
			n.Stop()
			n.Start()
			n.AwaitReady()
			apps.advance()
		}
		for _, b := range brokers { // one of them is the controller
			s.restart(b)
			apps.advance()
		}
		s.awaitOwner("kcoord", "groups", readers, copiers)
		s.check()
		apps.stopAndCheck()
		s.checkNoRefusals()
	})
}

// As in release 0.8.0, the sidecars serve only the clients' listener.
func TestSidecarForEachBroker(t *testing.T) {
	withEachVersion(t, func(t *testing.T, version string) {
		brokers := newBrokers(t, version, 3)
		brokers.Start()
		s := newSite(t, rig.NewSite(brokers, rig.Sidecars(brokers, nil)))
		s.startKcoord()
		for _, b := range brokers {
			b.Settings[verification] = "false"
			s.restart(b)
		}
		s.check()
		s.moveInAndOut()
	})
}

func TestGateway(t *testing.T) {
	withEachVersion(t, func(t *testing.T, version string) {
		brokers := newBrokers(t, version, 1)
		brokers[0].Settings[verification] = "false"
		brokers.Start()
		s := newSite(t, rig.NewSite(brokers, rig.Alone(rig.NewGateway(brokers[0], nil))))
		s.check()
		s.startKcoord()
		s.moveInAndOut()
	})
}

// The data broker is the first controller. After its restart, the controller is behind a sidecar.
func TestCoordinatorBrokers(t *testing.T) {
	withEachVersion(t, func(t *testing.T, version string) {
		split := rig.NewSplit(t, 1, 3, brokerSettings, nil)
		split.Brokers.UseZooKeeper(version)
		split.Data.Start()
		s := newSite(t, split)
		for _, b := range s.Coordinators {
			b.Launch() // it learns the cluster only through its sidecar
		}
		s.startKcoord()
		s.Coordinators.Start()
		s.run("place-topics", "--yes")
		s.check()
		s.moveInAndOut(s.Data[0])
		s.run("place-topics", "--back", "--yes")
	})
}
