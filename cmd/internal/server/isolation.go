package server

import (
	"context"
	"slices"
	"sync"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/storage/quorum"
)

// watchIsolation checks until the shutdown whether this sidecar is isolated, which means that the quorum works without it. The
// broker of an isolated sidecar must stop. Kubernetes learns that from /livez, and kcoord guard from systemd.
func (s *server) watchIsolation() {
	if s.quorum == nil || !s.isSidecar() {
		s.isolation.Skip()
		return
	}
	changed := func(isIsolated bool) {
		s.systemd.setIsolated(isIsolated)
		if isIsolated {
			s.log.Error().Msg(sidecars.ErrIsolated.Error())
		} else {
			s.log.Info().Msg("this sidecar no longer asks its broker to stop")
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.isolation.Run(ctx, s.config.Quorum.FetchTimeout, s.quorum.standing, changed) })
	s.onClose(func(context.Context) error { cancel(); running.Wait(); return nil })
}

// standing finds out whether the quorum works without this node. If this node has no leader, it asks the other sidecars whether
// they have one. It uses their client ports, because the quorum ports may be the problem.
func (q *quorumNode) standing(ctx context.Context) sidecars.Standing {
	if q.roles.hasLeader() || len(q.s.portsAtBroker()) == len(q.s.activeListeners()) { // if the broker still holds all client ports, clients bypass this sidecar, so its isolation does no harm
		return sidecars.Connected
	}
	status := q.replica.Status()
	if status.Role == quorum.Leader || status.SnapshotSize > 0 {
		return sidecars.Connected
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	probes.Go(func() {
		q.roles.route(ctx) // returns when this node has a leader
		cancel()
	})
	others := q.otherSidecars(status)
	answers := make(chan bool, len(others))
	for _, ports := range others {
		probes.Go(func() { answers <- reportsLeader(ctx, q.probe, ports) })
	}
	missing := neededConfirmations(status)
	for range others {
		if <-answers {
			missing--
		}
		if missing == 0 {
			return sidecars.LeftOut
		}
	}
	return sidecars.NoEvidence
}

// neededConfirmations returns how many other voters must report a leader before this node counts as isolated. Normally one is
// enough. But this node may be a voter that still replicates the leader's log, although it cannot pass requests to the leader.
// The quorum may then depend on this node. So in that case, the other voters that report a leader must form a majority by
// themselves.
func neededConfirmations(s quorum.Status) int {
	if s.HasLeader && s.Role != quorum.Observer {
		return len(s.Voters)/2 + 1
	}
	return 1
}

// peerPort is a client port of another node. All nodes have the same listeners.
type peerPort struct {
	address  string
	listener config.Listener
}

func portAt(at proxy.Address, l *clientListener) peerPort {
	return peerPort{at.String(), l.config}
}

// otherVoters returns the ports of each other voter.
func (q *quorumNode) otherVoters(status quorum.Status) map[int32][]peerPort {
	all := map[int32][]peerPort{}
	for _, v := range status.Voters {
		addresses := infoOf(v).Listeners
		for _, l := range q.s.clientListeners {
			if at, ok := addresses[l.Name]; ok && v.Node != status.Self.Node {
				all[v.Node] = append(all[v.Node], portAt(at, l))
			}
		}
	}
	return all
}

// otherSidecars returns the client ports of the other sidecars, by node. A node with an empty log does not know the other voters
// yet. In that case, the result has the addresses that the other brokers advertise.
func (q *quorumNode) otherSidecars(status quorum.Status) map[int32][]peerPort {
	all := q.otherVoters(status)
	if len(all) > 0 {
		return all
	}
	for _, l := range q.s.clientListeners {
		for broker, address := range sidecars.OthersOnListener(q.s.brokerSettings.Latest().Values, l.address()) {
			all[broker] = append(all[broker], peerPort{address, l.config})
		}
	}
	return all
}

// A probeFunc returns the answer of a port, or the zero value if no node of this quorum answers there.
type probeFunc func(context.Context, peerPort) upstream.Responder

func (q *quorumNode) probe(ctx context.Context, p peerPort) upstream.Responder {
	r, err := account.Probe(ctx, p.address, account.ThroughSidecar(p.listener.Upstream, p.listener))
	if err != nil || r.Instance != q.s.instance {
		return upstream.Responder{}
	}
	return r
}

// reportsLeader probes the ports of another node. It reports whether that node belongs to this quorum, and either is the leader
// or can reach the leader.
func reportsLeader(ctx context.Context, probe probeFunc, ports []peerPort) bool {
	return slices.ContainsFunc(ports, func(p peerPort) bool { return probe(ctx, p).HasLeader })
}
