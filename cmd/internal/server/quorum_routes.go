package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/internal/peer/reroute"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/quorum"
)

// In a quorum of gateways, the brokers are divided among the running voters. Clients reach each broker through one gateway, and
// all gateways give them that same address. So a change of the leader changes no broker's address, and a dead gateway affects
// only its own share of the brokers. If each gateway advertised its own ports, clients would reconnect whenever they asked a
// different gateway for Metadata.

// ownPorts returns this gateway's addresses by listener and broker. It returns nil if this node is a sidecar, or if the settings
// do not name the host at which clients reach one of the ports.
func (q *quorumNode) ownPorts() map[string]map[int32]proxy.Address {
	if !q.s.isGateway() {
		return nil
	}
	ports := map[string]map[int32]proxy.Address{}
	for _, l := range q.s.clientListeners {
		if l.Gateway == nil {
			continue
		}
		own, _ := clientAddress(l.address(), "") // quorumNode.join has already validated the address
		ports[l.Name] = l.Gateway.Advertised(own.Host)
		for _, at := range ports[l.Name] {
			if at.Host == "" {
				return nil
			}
		}
	}
	return ports
}

// AgreesOnAddresses implements kafka.Quorum. It reports whether the voters divide the brokers among themselves, so that every
// gateway gives clients the same address for a broker. That requires all voters to publish their ports.
func (q *quorumNode) AgreesOnAddresses() bool { return q.agreesOnAddresses.Load() }

// rosterAge tracks for how long this node's list of voters may have been out of date.
type rosterAge struct {
	applied   uint64
	currentAt time.Time
}

// update returns for how long the list of voters may have been out of date. That is 0 while the node keeps applying a leader's
// log. Having a leader is not enough, because a node with a full disk applies nothing.
func (r *rosterAge) update(s quorum.Status, now time.Time) time.Duration {
	if s.HasLeader && (s.Lag == 0 || s.Applied != r.applied) {
		r.applied, r.currentAt = s.Applied, now
	}
	return now.Sub(r.currentAt)
}

// electionWait is how long a gateway keeps the brokers' addresses unchanged after it has lost its leader. The voters need up to
// two fetch timeouts to begin an election.
func (q *quorumNode) electionWait() time.Duration {
	return 2*q.s.config.Quorum.FetchTimeout + maxElection
}

// updateRoutes decides which gateway's address clients get for each broker. If the quorum has no leader, the routes stay
// unchanged for as long as an election takes. After that, this node's list of voters may be out of date. So a broker then gets
// another gateway's port only if a probe has shown that the port works. Each remaining broker gets this gateway's own port.
func (q *quorumNode) updateRoutes(roster *rosterAge, own info) {
	if !q.s.isGateway() {
		return
	}
	s := q.replica.Status()
	voters, agrees := votersToRoute(s)
	switch age := roster.update(s, time.Now()); {
	case age >= q.electionWait():
		if agrees { // false if a voter publishes no ports; each gateway then gives clients only its own ports
			voters = q.workingPorts.votersToRoute(s)
		}
	case age > 0:
		return
	}
	q.agreesOnAddresses.Store(agrees)
	for _, l := range q.s.clientListeners {
		if l.Gateway == nil {
			continue
		}
		assigned := routes(voters, l.Name)
		named := withClaims(assigned, voters, l.Name)
		l.Gateway.Route(named)
		for broker, at := range own.allPorts()[l.Name] {
			q.Gate(l.Name, broker).Set(gateState(at, assigned[broker], named[broker]))
		}
	}
}

// brokerPort names a gateway's port for a broker.
type brokerPort struct {
	listener string
	broker   int32
}

// Gate implements kafka.Quorum.
func (q *quorumNode) Gate(listener string, broker int32) *reroute.Gate {
	gate, ok := q.gates.Load(brokerPort{listener, broker})
	if !ok {
		gate, _ = q.gates.LoadOrStore(brokerPort{listener, broker}, reroute.NewGate(q.wakeWatch))
	}
	return gate.(*reroute.Gate)
}

// gateState returns the state for the reroute.Gate of this gateway's port for a broker. The arguments are three addresses for
// that broker: own is this gateway's port, assigned is the port that should serve the broker, and named is the port that clients
// get now.
func gateState(own, assigned, named proxy.Address) reroute.State {
	switch {
	case assigned == proxy.Address{}:
		return reroute.Unrouted
	case assigned == own:
		return reroute.Assigned
	case named == own:
		return reroute.Draining
	}
	return reroute.Moved
}

// claims returns the ports of this gateway whose producers are not drained yet. Until they are, clients must keep getting each of
// these ports as the address of its broker: see reroute.Gate.IsClaimed.
func (q *quorumNode) claims(ports map[string]map[int32]proxy.Address) map[string]map[int32]proxy.Address {
	claims := map[string]map[int32]proxy.Address{}
	for listener, open := range ports {
		claimed := maps.Clone(open)
		maps.DeleteFunc(claimed, func(broker int32, _ proxy.Address) bool { return !q.Gate(listener, broker).IsClaimed() })
		if len(claimed) > 0 {
			claims[listener] = claimed
		}
	}
	return claims
}

// withClaims returns the address that clients get for each broker. Normally that is the address in the argument assigned. But a
// broker's previous gateway may still be draining its producers, and then lists the broker in its Claims. Until that ends,
// clients get the previous gateway's address.
func withClaims(assigned map[int32]proxy.Address, voters []info, listener string) map[int32]proxy.Address {
	named := maps.Clone(assigned)
	for _, v := range voters {
		for broker, at := range v.Claims[listener] {
			if next, ok := assigned[broker]; ok && next != at {
				named[broker] = at
			}
		}
	}
	return named
}

// votersToRoute returns the info of all voters, in the order of their ids. It clears Ports for the voters that cannot serve
// clients. A voter that shuts down loses Ports but keeps Claims, so that it can drain its producers.
func votersToRoute(s quorum.Status) (voters []info, agrees bool) {
	silent := infoOf(s.Leader).Silent
	for _, v := range s.Voters {
		i := infoOf(v)
		if i.Port != 0 && i.Ports == nil {
			return nil, false
		}
		if !i.HasBroker || slices.Contains(silent, v.Node) {
			i.Ports, i.Claims = nil, nil
		} else if i.IsLeaving {
			i.Ports = nil
		}
		voters = append(voters, i)
	}
	return voters, true
}

// routes assigns each broker on a listener to a voter's port, and returns these addresses. A broker normally goes to voters[id %
// len(voters)], where id is the broker's id. If that voter has no port for the broker, the broker goes to another voter that has
// one. Such brokers are spread over the other voters.
func routes(voters []info, listener string) map[int32]proxy.Address {
	candidates := map[int32][]proxy.Address{}
	for _, v := range voters {
		for broker, at := range v.Ports[listener] {
			candidates[broker] = append(candidates[broker], at)
		}
	}
	chosen := map[int32]proxy.Address{}
	for broker, all := range candidates {
		round, usual := int(broker)/len(voters), int(broker)%len(voters)
		at, hasPort := voters[usual].Ports[listener][broker]
		if !hasPort {
			at = all[round%len(all)]
		}
		chosen[broker] = at
	}
	return chosen
}

// announceLeaving waits briefly until the quorum knows that this gateway stops, and until other gateways serve its brokers.
// Clients that lose their connection then get another gateway's address at once.
func (q *quorumNode) announceLeaving(ctx context.Context) {
	q.isLeaving.Store(true)
	wait.Signal(q.wakeWatch)
	ctx, cancel := context.WithTimeout(ctx, min(reroute.MaxHold, q.s.currentConfig().ShutdownTimeout/4))
	defer cancel()
	for {
		s := q.replica.Status()
		if !s.HasLeader || len(s.Voters) == 1 || hasLeft(s) {
			return
		}
		if wait.Sleep(ctx, 2*time.Millisecond) != nil {
			return
		}
	}
}

// hasLeft reports whether this gateway can stop. The quorum's list of members must show that the gateway is stopping. And no
// broker may still be waiting for this gateway to drain its producers (see info.Claims) before it moves to another gateway.
func hasLeft(s quorum.Status) bool {
	i := slices.IndexFunc(s.Voters, func(v quorum.Member) bool { return v.Node == s.Self.Node })
	if i < 0 {
		return true
	}
	own := infoOf(s.Voters[i])
	voters, _ := votersToRoute(s)
	for listener := range own.Claims {
		if assigned := routes(voters, listener); !maps.Equal(assigned, withClaims(assigned, []info{own}, listener)) {
			return false
		}
	}
	return own.IsLeaving
}
