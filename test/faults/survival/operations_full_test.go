//go:build kafka && full

package survival

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// operations run with Kafka's default session for brokers.
var operations = []operation{
	transfer,
	killLeader,
	{"pause", (*workload).pauseLeader, "pause"},
	restartKcoord,
	{"restart-brokers", (*workload).restartBrokers, "restart-brokers"},
	{"election", (*workload).electOthers, "election"},
	{"cut-off", (*workload).cutOff, "cut-off"},
	{"vanish", (*workload).vanish, "vanish"},
	{"replace", (*workload).replaceVoter, "restart-brokers"},
	{"give-back-and-take", (*workload).giveBackAndTake, "election"},
}

// killBroker needs shortSession, for kcoord and for its control.
var killBroker = operation{"kill-broker", (*workload).killBroker, "kill"}

// shortSession makes Kafka replace a dead broker after about 6 s, instead of 7 to 10 s.
//
// If a partition's leader dies but the coordinator lives, kafka-python refreshes its metadata only after each failed connection.
// Its backoff puts these attempts at about 4, 8 and 14 s. With the default session, chance would decide whether it pauses for
// 9 or for 16 s, also with Kafka alone.
var shortSession = rig.Settings{"broker.session.timeout.ms": "6000", "broker.heartbeat.interval.ms": "500"}

// longOutage exceeds a broker's session, so that Kafka replaces the broker.
const longOutage = 12 * time.Second

// killBroker leaves a sidecar running, as Kubernetes does. Then both crash, and the sidecar is back long before its broker.
func (s *workload) killBroker() {
	outage := func() {
		time.Sleep(longOutage)
		s.awaitApps(outageLimit)
		s.repair()
	}
	s.victimBroker().Kill()
	outage()
	if !s.hasSidecars {
		return
	}
	s.lead(s.victim)
	s.awaitApps(outageLimit)
	s.logf("  kill both")
	s.victimBroker().Kill()
	s.victimNode().Kill()
	s.victimNode().Start()
	outage()
}

func (s *workload) pauseLeader() {
	var process rig.Target = s.victimBroker()
	if s.Kcoord != nil {
		process = s.victimNode()
	}
	resume := rig.Pause(s.t, process)
	time.Sleep(longOutage)
	resume()
	s.awaitApps(outageLimit)
	s.repair()
}

// restartBrokers stops each sidecar after its broker, as the drop-ins for systemd do.
func (s *workload) restartBrokers() {
	for _, b := range s.Brokers[1:] {
		s.logf("  stop %s", b)
		b.Stop()
		if s.hasSidecars {
			s.SidecarOf(b).Stop()
		}
		s.awaitApps(outageLimit)
		s.repair()
		s.awaitApps(outageLimit)
	}
}

func (s *workload) electOthers() {
	s.prefer(0)
	s.awaitApps(outageLimit)
	s.prefer(s.victim)
}

// replaceVoter gives the leader an empty folder.
func (s *workload) replaceVoter() {
	n, order := s.victimNode(), slices.Clone(s.Kcoord.Nodes)
	s.Kcoord.Remove(n)
	if s.hasSidecars {
		s.victimBroker().Stop()
	}
	n.Stop()
	n.LoseDisk()
	s.awaitApps(outageLimit)
	s.Kcoord.Add(n)
	s.Kcoord.Nodes = order
	s.repair()
}

// giveBackAndTake avoids the pattern ".*", which would also give new groups to the broker.
func (s *workload) giveBackAndTake() {
	s.Kcoord.Admin("groups", "give-back", "(?s).*", "--yes")
	s.awaitApps(outageLimit)
	s.logf("  take")
	s.Kcoord.Admin("groups", "take", "(?s).*", "--yes")
}
