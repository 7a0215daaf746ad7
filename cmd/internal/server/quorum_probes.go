package server

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/kafka/proxy"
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

// workingPorts has the brokers' ports at other gateways that report a leader, while this gateway has none.
type workingPorts struct {
	mu        sync.Mutex
	addresses map[proxy.Address]bool
}

func (w *workingPorts) set(addresses map[proxy.Address]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.addresses = addresses
}

func (w *workingPorts) isEmpty() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.addresses) == 0
}

// refresh replaces the ports by those that a probe finds. Each one counts at once, because a silent voter delays the end of the probe.
// If the other gateways have just lost their leader, they get time for an election.
func (w *workingPorts) refresh(ctx context.Context, probe func(ctx context.Context, report func(proxy.Address))) {
	found := map[proxy.Address]bool{}
	report := func(at proxy.Address) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.addresses == nil {
			w.addresses = map[proxy.Address]bool{}
		}
		found[at], w.addresses[at] = true, true
	}
	probe(ctx, report)
	if len(found) == 0 && !w.isEmpty() {
		if wait.Sleep(ctx, maxElection) != nil {
			return
		}
		probe(ctx, report)
	}
	w.set(found)
}

// votersToRoute returns the voters with only their working ports. It ignores which voters the last leader found silent,
// because they may have returned.
func (w *workingPorts) votersToRoute(s quorum.Status) (voters []info) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, v := range s.Voters {
		i := info{Ports: infoOf(v).allPorts()}
		for _, ports := range i.Ports {
			maps.DeleteFunc(ports, func(_ int32, at proxy.Address) bool { return !w.addresses[at] })
		}
		voters = append(voters, i)
	}
	return voters
}

// watchOtherGateways keeps workingPorts up to date until ctx ends.
func (q *quorumNode) watchOtherGateways(ctx context.Context) {
	interval, rounds := probeInterval, 0
	for wait.Sleep(ctx, interval) == nil {
		if q.roles.hasLeader() {
			q.workingPorts.set(nil)
			interval, rounds = probeInterval, 0
			continue
		}
		q.workingPorts.refresh(ctx, q.probeGateways)
		rounds++
		if rounds == earlyProbes {
			interval = lateProbeInterval
		}
	}
}

// probeGateways tries each port of the voters that have a leader, because a gateway closes the port of a broker that it misses.
func (q *quorumNode) probeGateways(ctx context.Context, report func(proxy.Address)) {
	var probes sync.WaitGroup
	probePort := func(l *clientListener, at proxy.Address) {
		if q.reportsLeader(ctx, []peerPort{portAt(at, l)}) {
			report(at)
		}
	}
	status := q.replica.Status()
	ownPorts := q.otherVoters(status)
	for _, v := range status.Voters {
		probes.Go(func() {
			if !q.reportsLeader(ctx, ownPorts[v.Node]) {
				return
			}
			ports := infoOf(v).allPorts()
			for _, l := range q.s.clientListeners {
				for _, at := range ports[l.Name] {
					probes.Go(func() { probePort(l, at) })
				}
			}
		})
	}
	probes.Wait()
}
