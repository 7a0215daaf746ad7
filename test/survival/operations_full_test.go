//go:build kafka && full

package survival

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var operations = []operation{
	transfer,
	killLeader,
	{"kill-broker", (*site).killBroker, "kill"},
	{"pause", (*site).pauseLeader, "pause"},
	restartKcoord,
	{"restart-brokers", (*site).restartBrokers, "restart-brokers"},
	{"election", (*site).electOthers, "election"},
	{"cut-off", (*site).cutOff, "kill"},
	{"replace", (*site).replaceVoter, "restart-brokers"},
	{"give-back-and-take", (*site).giveBackAndTake, "election"},
}

// longOutage exceeds a broker's session, so that Kafka replaces the broker.
const longOutage = 12 * time.Second

// killBroker leaves a sidecar running, as Kubernetes does. Then both crash, and the sidecar is back long before its broker.
func (s *site) killBroker() {
	outage := func() {
		time.Sleep(longOutage)
		s.awaitApps(outageLimit)
		s.repair()
	}
	s.broker().Kill()
	outage()
	if !s.hasSidecars {
		return
	}
	s.lead(s.victim)
	s.awaitApps(outageLimit)
	s.logf("  kill both")
	s.broker().Kill()
	s.node().Kill()
	s.node().Start()
	outage()
}

func (s *site) pauseLeader() {
	var process interface{ Signal(os.Signal) error } = s.broker()
	if s.kcoord != nil {
		process = s.node()
	}
	rig.Check(s.t, process.Signal(syscall.SIGSTOP))
	time.Sleep(longOutage)
	rig.Check(s.t, process.Signal(syscall.SIGCONT))
	s.awaitApps(outageLimit)
	s.repair()
}

// restartBrokers stops each sidecar after its broker, as the drop-ins for systemd do.
func (s *site) restartBrokers() {
	for _, b := range s.brokers[1:] {
		s.logf("  stop %s", b)
		b.Stop()
		if s.hasSidecars {
			s.kcoord.Nodes[slices.Index(s.coordinators, b)].Stop()
		}
		s.awaitApps(outageLimit)
		s.repair()
		s.awaitApps(outageLimit)
	}
}

func (s *site) electOthers() {
	s.prefer(0)
	s.awaitApps(outageLimit)
	s.prefer(s.victim)
}

// cutOffLimit is how long clients may wait for a node that is cut off from its quorum.
const cutOffLimit = 45 * time.Second

// cutOff restarts a node with settings for TLS that trust no other node. Clients still reach it.
func (s *site) cutOff() {
	n := s.node()
	before := maps.Clone(n.Settings)
	n.Settings["quorum.ssl.keystore.location"] = rig.SecuredFile("server.pem")
	n.Settings["quorum.ssl.truststore.location"] = rig.SecuredFile("issuer.crt")
	n.Stop()
	n.Start()
	if s.hasSidecars {
		rig.Await(s.t, "the sidecar to make room", func() bool { return strings.Contains(fmt.Sprint(n.Probe("/livez")), "cut off") })
		s.logf("  stop %s", s.broker())
		s.broker().Stop()
	}
	s.awaitApps(cutOffLimit)
	s.awaitApps(cutOffLimit)
	if n.Runs() {
		n.Stop()
	}
	n.Settings = before
	s.repair()
}

// replaceVoter gives the leader an empty folder.
func (s *site) replaceVoter() {
	n, order := s.node(), slices.Clone(s.kcoord.Nodes)
	s.kcoord.Remove(n)
	if s.hasSidecars {
		s.broker().Stop()
	}
	n.Stop()
	n.LoseDisk()
	s.awaitApps(outageLimit)
	s.kcoord.Add(n)
	s.kcoord.Nodes = order
	s.repair()
}

func (s *site) giveBackAndTake() {
	s.kcoord.Admin("groups", "give-back", ".*", "--yes")
	s.awaitApps(outageLimit)
	s.logf("  take")
	s.kcoord.Admin("groups", "take", ".*", "--yes")
}
