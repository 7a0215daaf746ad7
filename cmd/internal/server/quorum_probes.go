package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/quorum"
)

// A gateway that is cut off from its quorum must send its clients to other gateways. If it advertised its own ports for all
// brokers, the clients would connect only to this gateway, and would never find the coordinator.

const (
	probeInterval = time.Second
	// lateProbeInterval replaces probeInterval after the first earlyProbes rounds. Each probe costs a connection, and a gateway
	// that refuses this node's certificate logs each attempt.
	lateProbeInterval = 5 * time.Second
	earlyProbes       = 10
)

// allPorts returns a copy of a gateway's open and closed ports, by listener and broker.
func (i info) allPorts() map[string]map[int32]proxy.Address {
	all := map[string]map[int32]proxy.Address{}
	for listener, open := range i.Ports {
		all[listener] = map[int32]proxy.Address{}
		maps.Copy(all[listener], i.ClosedPorts[listener])
		maps.Copy(all[listener], open)
	}
	return all
}

// portsClosedSince returns the ports that the argument earlier lists, whether open or closed, and that are not open in i.
func (i info) portsClosedSince(earlier info) map[string]map[int32]proxy.Address {
	closed := earlier.allPorts()
	for listener, ports := range closed {
		for broker := range i.Ports[listener] {
			delete(ports, broker)
		}
		if len(ports) == 0 {
			delete(closed, listener)
		}
	}
	return closed
}

// otherGateway has the client ports of another voter.
type otherGateway struct {
	node           int32
	bootstrapPorts []peerPort
	brokerPorts    []peerPort
}

// gatewaysToProbe returns the other voters, but only while this node has no leader.
func (q *quorumNode) gatewaysToProbe() (gateways []otherGateway) {
	if q.roles.hasLeader() {
		return nil
	}
	status := q.replica.Status()
	bootstrapPorts := q.otherVoters(status)
	for _, v := range status.Voters {
		if v.Node == status.Self.Node {
			continue
		}
		g := otherGateway{node: v.Node, bootstrapPorts: bootstrapPorts[v.Node]}
		ports := infoOf(v).allPorts()
		for _, l := range q.s.clientListeners {
			for _, at := range ports[l.Name] {
				g.brokerPorts = append(g.brokerPorts, portAt(at, l))
			}
		}
		gateways = append(gateways, g)
	}
	return gateways
}

// workingPorts tracks the ports that other gateways have opened for brokers, while this gateway has no leader. A port counts as
// working once its gateway reports a leader. If that gateway loses its leader, the port still counts as working for as long as an
// election takes.
type workingPorts struct {
	probe        probeFunc
	electionWait time.Duration

	addresses sync.Map // the set of working ports, as host:port strings
	pending   sync.Map // the set of nodes and addresses with a running probe
	probes    sync.WaitGroup
}

func (w *workingPorts) has(address string) bool {
	_, isWorking := w.addresses.Load(address)
	return isWorking
}

// watch keeps the ports up to date until ctx ends.
func (w *workingPorts) watch(ctx context.Context, gatewaysToProbe func() []otherGateway) {
	defer w.probes.Wait()
	interval, rounds := probeInterval, 0
	for wait.Sleep(ctx, interval) == nil {
		gateways := gatewaysToProbe()
		if len(gateways) == 0 {
			w.addresses.Clear()
			interval, rounds = probeInterval, 0
			continue
		}
		for _, g := range gateways {
			w.startUnlessPending(g.node, func() { w.probeGateway(ctx, g) })
		}
		rounds++
		if rounds == earlyProbes {
			interval = lateProbeInterval
		}
	}
}

// startUnlessPending runs a probe in the background, so that a silent node or port does not delay the others.
func (w *workingPorts) startUnlessPending(nodeOrAddress any, probe func()) {
	if _, isPending := w.pending.LoadOrStore(nodeOrAddress, true); isPending {
		return
	}
	w.probes.Go(func() {
		defer w.pending.Delete(nodeOrAddress)
		probe()
	})
}

// probeGateway probes the ports that another gateway has opened for brokers. Each port needs its own probe, because a gateway
// closes the port of a broker that it cannot reach. If none of these ports works, probeGateway saves connections: it skips them
// unless a bootstrap port of that gateway reports a leader.
func (w *workingPorts) probeGateway(ctx context.Context, g otherGateway) {
	hasWorkingPort := slices.ContainsFunc(g.brokerPorts, func(p peerPort) bool { return w.has(p.address) })
	if !hasWorkingPort && !reportsLeader(ctx, w.probe, g.bootstrapPorts) {
		return
	}
	for _, p := range g.brokerPorts {
		w.startUnlessPending(p.address, func() { w.probePort(ctx, p) })
	}
}

// probePort tests a port of another gateway. If the port has worked and now reports no leader, it still counts as working for as
// long as an election takes. This holds even if a third gateway reports a leader, because the nodes notice an election at
// different times. After a failed probe, the port no longer counts as working.
func (w *workingPorts) probePort(ctx context.Context, p peerPort) {
	answer := w.probe(ctx, p)
	deadline := time.Now().Add(w.electionWait)
	for answer.LacksLeader && time.Now().Before(deadline) {
		if wait.Sleep(ctx, probeInterval) != nil {
			return
		}
		answer = w.probe(ctx, p)
	}
	if answer.HasLeader {
		w.addresses.Store(p.address, true)
	} else {
		w.addresses.Delete(p.address)
	}
}

// votersToRoute returns the voters. In each voter's Ports, it keeps only the ports that currently pass the probes. It includes
// the voters that had stopped responding to the last leader, because they may be running again.
func (w *workingPorts) votersToRoute(s quorum.Status) (voters []info) {
	for _, v := range s.Voters {
		i := info{Ports: infoOf(v).allPorts()}
		for _, ports := range i.Ports {
			maps.DeleteFunc(ports, func(_ int32, at proxy.Address) bool { return !w.has(at.String()) })
		}
		voters = append(voters, i)
	}
	return voters
}
