package server

import (
	"context"
	"net"
	"slices"
	"strconv"

	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/cmd/internal/server/clientpath"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

func (s *server) isSidecar() bool { return !s.isEmbedded && !s.isGateway() && !s.config.WatchesOnly }

// watchLayout keeps a sidecar's facts about its cluster (sidecars.Facts) up to date until the shutdown.
func (s *server) watchLayout() {
	if !s.isSidecar() {
		return
	}
	sender, disconnect := s.upstream.Sender()
	o := sidecars.Options{Brokers: sender, Settings: s.brokerSettings, Nodes: s.singleSidecar, Log: s.log}
	if s.quorum != nil {
		o.Quorum, o.Nodes = s.quorum, s.quorum.sidecars
	}
	stop := s.layout.Start(o)
	s.onClose(func(context.Context) error { stop(); disconnect(); return nil })
	s.metrics.MustRegister(layoutMetrics{&s.layout})
}

// singleSidecar describes a kcoord that runs alone. It returns nil while the broker is unknown.
func (s *server) singleSidecar() []sidecars.Node {
	c, isKnown := s.upstream.Cluster()
	if !isKnown || c.NodeID < 0 {
		return nil
	}
	n := sidecars.Node{Broker: c.NodeID, Shared: s.sharedPorts()}
	for _, l := range s.activeListeners() {
		n.Addresses = append(n.Addresses, l.address())
	}
	return []sidecars.Node{n}
}

// sidecars describes the members of the quorum.
func (q *quorumNode) sidecars() (all []sidecars.Node) {
	status := q.replica.Status()
	for _, m := range slices.Concat(status.Observers, status.Voters) {
		i := infoOf(m)
		n := sidecars.Node{ID: m.Node, Broker: i.Broker, Shared: i.Shared, IsLost: i.Address == clientpath.Lost, IsGone: m.IsGone, IsOld: !i.RelaysVerification}
		if i.Port == 0 || m.IsGone { // Port is 0 until the node has published its info
			n.Broker = latestBrokerOf(m)
		}
		for _, at := range i.Listeners {
			n.Addresses = append(n.Addresses, net.JoinHostPort(at.Host, strconv.Itoa(at.Port)))
		}
		slices.Sort(n.Addresses)
		all = append(all, n)
	}
	return all
}

// Leads implements sidecars.Quorum.
func (q *quorumNode) Leads() bool { return q.Role().Node != nil }

// LeaderSeesDataBrokers implements sidecars.Quorum.
func (q *quorumNode) LeaderSeesDataBrokers() bool {
	i, _, ok := q.leadersInfo()
	return ok && i.HasDataBrokers
}

// unservedListeners returns the broker's client listeners that clients reach without passing through this sidecar. Without
// sidecar.takes.port, the broker may have a listener that only kcoord's own account uses. The result leaves out that listener.
func (s *server) unservedListeners(f *sidecars.Facts) []string {
	c, _ := s.upstream.Cluster()
	if !f.HasSidecar(c.NodeID) { // kcoord status reports that the broker has no sidecar, so do not also list each listener
		return nil
	}
	addresses := f.Sidecars[c.NodeID]
	if _, isShared := account.SharedListener(s.config); !isShared && !s.config.TakesPort {
		addresses = slices.Concat(addresses, s.config.Upstreams)
	}
	return sidecars.Unserved(f.Settings[c.NodeID], addresses)
}
