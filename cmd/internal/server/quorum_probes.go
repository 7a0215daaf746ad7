package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/quorum"
)

// A gateway that is cut off from its quorum must send its clients away. If it named its own ports for all brokers, they would
// have all their connections there, and never find the coordinator.

const (
	probeInterval = time.Second
	// lateProbeInterval follows the first earlyProbes rounds. Gateways that refuse this one's certificate log each probe.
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

// portsClosedSince returns the ports of an earlier info that are not open in this one.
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

// workingPorts has the brokers' ports at other gateways that report a leader, while this gateway has none.
type workingPorts struct {
	probe        probeFunc
	electionWait time.Duration

	mu sync.Mutex
	// leaderlessSince has the address of each working port. The time is zero unless its gateway has just lost its leader.
	leaderlessSince map[string]time.Time
}

func newWorkingPorts(probe probeFunc, electionWait time.Duration) *workingPorts {
	return &workingPorts{probe: probe, electionWait: electionWait, leaderlessSince: map[string]time.Time{}}
}

// watch keeps the ports up to date until ctx ends. A silent gateway does not delay the probes of the others.
func (w *workingPorts) watch(ctx context.Context, gatewaysToProbe func() []otherGateway) {
	var probes sync.WaitGroup
	defer probes.Wait()
	var pendingNodes sync.Map
	interval, rounds := probeInterval, 0
	for wait.Sleep(ctx, interval) == nil {
		gateways := gatewaysToProbe()
		if len(gateways) == 0 {
			w.forgetAll()
			interval, rounds = probeInterval, 0
			continue
		}
		for _, g := range gateways {
			if _, isPending := pendingNodes.LoadOrStore(g.node, true); isPending {
				continue
			}
			probes.Go(func() {
				defer pendingNodes.Delete(g.node)
				w.probeGateway(ctx, g)
			})
		}
		rounds++
		if rounds == earlyProbes {
			interval = lateProbeInterval
		}
	}
}

// probeGateway tries each broker's port, because a gateway closes the port of a broker that it misses. To save connections,
// a gateway without working ports must first report a leader on a bootstrap port.
func (w *workingPorts) probeGateway(ctx context.Context, g otherGateway) {
	hasWorkingPort := slices.ContainsFunc(g.brokerPorts, func(p peerPort) bool { return w.has(p.address) })
	if !hasWorkingPort && !reportsLeader(ctx, w.probe, g.bootstrapPorts) {
		return
	}
	var probes sync.WaitGroup
	for _, p := range g.brokerPorts {
		probes.Go(func() { w.record(p.address, w.probe(ctx, p)) })
	}
	probes.Wait()
}

// record drops a port that did not answer. A working port that has lost its leader stays for the time of an election.
func (w *workingPorts) record(address string, answer upstream.Responder) {
	w.mu.Lock()
	defer w.mu.Unlock()
	since, wasWorking := w.leaderlessSince[address]
	switch {
	case answer.HasLeader:
		w.leaderlessSince[address] = time.Time{}
	case !wasWorking:
	case !answer.LacksLeader: // no answer
		delete(w.leaderlessSince, address)
	case since.IsZero():
		w.leaderlessSince[address] = time.Now()
	case time.Since(since) >= w.electionWait:
		delete(w.leaderlessSince, address)
	}
}

func (w *workingPorts) forgetAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.leaderlessSince)
}

func (w *workingPorts) has(address string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, isWorking := w.leaderlessSince[address]
	return isWorking
}

// votersToRoute returns the voters with only their working ports. It ignores which voters the last leader found silent,
// because they may have returned.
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
