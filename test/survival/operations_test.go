//go:build kafka

package survival

import (
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// operation is one column of the table. It repairs its damage before it returns.
type operation struct {
	name string
	run  func(*site)
	like string // the name of the matching operation with Kafka alone
}

// outageLimit is how long a process stays down if some applications do not continue without it.
const outageLimit = 25 * time.Second

var transfer = operation{"transfer", func(s *site) {
	s.lead(0)
	s.awaitApps(outageLimit)
}, "election"}

// killLeader stops a sidecar's broker too, as the drop-ins for systemd do.
var killLeader = operation{"kill", func(s *site) {
	if s.kcoord == nil {
		s.broker().Kill()
	} else {
		s.node().Kill()
	}
	if s.hasSidecars {
		s.broker().Stop()
	}
	s.awaitApps(outageLimit)
	s.repair()
}, "kill"}

var restartKcoord = operation{"restart-kcoord", func(s *site) {
	for _, n := range s.kcoord.Nodes {
		s.logf("  stop %s", n)
		n.Stop()
		s.repair()
		s.awaitApps(outageLimit)
	}
}, "restart-brokers"}

func (s *site) broker() *rig.Broker { return s.coordinators[s.victim] }
func (s *site) node() *rig.Node     { return s.kcoord.Nodes[s.victim] }

// repair starts all processes that are down, and waits until they have caught up.
func (s *site) repair() {
	s.logf("  repair")
	if s.kcoord == nil {
		s.brokers.Start()
		s.elect()
		return
	}
	for _, n := range s.kcoord.Nodes {
		if !n.Runs() {
			n.Start()
		}
	}
	s.brokers.Start()
	s.kcoord.Start()
	s.elect()
}
