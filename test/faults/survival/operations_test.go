//go:build kafka

package survival

import (
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// operation is one column of the table. It repairs its damage before it returns.
type operation struct {
	name string
	run  func(*workload)
	like string // the name of the matching operation with Kafka alone
}

// outageLimit is how long a process stays down if some applications do not continue without it.
const outageLimit = 25 * time.Second

var transfer = operation{"transfer", func(s *workload) {
	s.lead(0)
	s.awaitApps(outageLimit)
}, "election"}

// killLeader stops a sidecar's broker too, as kcoord guard does if the sidecar stays dead.
var killLeader = operation{"kill", func(s *workload) {
	if s.Kcoord == nil {
		s.victimBroker().Kill()
	} else {
		s.victimNode().Kill()
	}
	if s.hasSidecars {
		s.victimBroker().Stop()
	}
	s.awaitApps(outageLimit)
	s.repair()
}, "kill"}

var restartKcoord = operation{"restart-kcoord", func(s *workload) {
	for _, n := range s.Kcoord.Nodes {
		s.logf("  stop %s", n)
		n.Stop()
		s.repair()
		s.awaitApps(outageLimit)
	}
}, "restart-brokers"}

func (s *workload) victimBroker() *rig.Broker { return s.Coordinators[s.victim] }
func (s *workload) victimNode() *rig.Node     { return s.Kcoord.Nodes[s.victim] }

// repair starts all processes that are down, and waits until they have caught up.
func (s *workload) repair() {
	s.logf("  repair")
	if s.Kcoord == nil {
		s.Brokers.Start()
		s.elect()
		return
	}
	for _, n := range s.Kcoord.Nodes {
		if !n.Runs() {
			n.Start()
		}
	}
	s.Brokers.Start()
	s.Kcoord.Start()
	s.elect()
}
