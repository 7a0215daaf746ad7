package server

import (
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/quorum"
)

// The gateways of a quorum divide the brokers among their running voters, and all give clients the same address for a broker.
// So a change of the leader moves no broker, and a dead gateway affects only its share of them. If each gateway named its own
// ports, clients would reconnect whenever they ask another one for Metadata.

// ownPorts returns this gateway's addresses by listener and broker. It returns nil for a sidecar, and if the settings do not say
// at which host clients reach a port.
func (q *quorumNode) ownPorts() map[string]map[int32]proxy.Address {
	if !q.s.isGateway() {
		return nil
	}
	ports := map[string]map[int32]proxy.Address{}
	for _, l := range q.s.clientListeners {
		if l.Gateway == nil {
			continue
		}
		own, _ := clientAddress(l.address(), "") // join has checked it
		ports[l.Name] = l.Gateway.Advertised(own.Host)
		for _, at := range ports[l.Name] {
			if at.Host == "" {
				return nil
			}
		}
	}
	return ports
}

// AgreesOnAddresses tells package kafka whether all voters divide the brokers. Older releases do not.
func (q *quorumNode) AgreesOnAddresses() bool { return q.agreesOnAddresses.Load() }

// rosterAge tracks since when this node may have missed changes of the voters.
type rosterAge struct {
	applied   uint64
	currentAt time.Time
}

// update returns 0 while the node follows a leader's log. A node with a full disk has a leader, but applies nothing.
func (r *rosterAge) update(s quorum.Status, now time.Time) time.Duration {
	if s.HasLeader && (s.Lag == 0 || s.Applied != r.applied) {
		r.applied, r.currentAt = s.Applied, now
	}
	return now.Sub(r.currentAt)
}

// electionWait is how long the routes outlast a leader. The voters need up to two fetch timeouts to begin an election.
func (q *quorumNode) electionWait() time.Duration {
	return 2*q.s.config.Quorum.FetchTimeout + maxElection
}

// updateRoutes keeps the routes for the time of an election. Later its roster may be out of date, so it names only the
// workingPorts of other gateways. Brokers without such a port get this gateway's own.
func (q *quorumNode) updateRoutes(roster *rosterAge) {
	if !q.s.isGateway() {
		return
	}
	s := q.replica.Status()
	voters, agrees := votersToRoute(s)
	switch age := roster.update(s, time.Now()); {
	case age >= q.electionWait():
		if agrees { // otherwise each gateway names only its own ports
			voters = q.workingPorts.votersToRoute(s)
		}
	case age > 0:
		return
	}
	q.agreesOnAddresses.Store(agrees)
	for _, l := range q.s.clientListeners {
		if l.Gateway != nil {
			l.Gateway.Route(routes(voters, l.Name))
		}
	}
}

// votersToRoute returns the voters in the order of their ids. It clears the ports of those that cannot serve.
func votersToRoute(s quorum.Status) (voters []info, agrees bool) {
	silent := infoOf(s.Leader).Silent
	for _, v := range s.Voters {
		i := infoOf(v)
		if i.Port != 0 && i.Ports == nil {
			return nil, false
		}
		if !i.HasBroker || i.IsLeaving || slices.Contains(silent, v.Node) {
			i.Ports = nil
		}
		voters = append(voters, i)
	}
	return voters, true
}

// routes returns the address of each broker on a listener. If a broker's usual voter has no port for it, the others take turns.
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

// announceLeaving waits briefly until the quorum knows that this gateway stops. Clients that lose their connection then get
// another gateway's address at once.
func (q *quorumNode) announceLeaving(ctx context.Context) {
	q.isLeaving.Store(true)
	q.wakeWatch <- struct{}{}
	ctx, cancel := context.WithTimeout(ctx, min(time.Second, q.s.currentConfig().ShutdownTimeout/4))
	defer cancel()
	isOutdated := func(v quorum.Member) bool { return v.Node == q.membership.NodeID && !infoOf(v).IsLeaving }
	for {
		s := q.replica.Status()
		if !s.HasLeader || len(s.Voters) == 1 || !slices.ContainsFunc(s.Voters, isOutdated) {
			return
		}
		if wait.Sleep(ctx, 2*time.Millisecond) != nil {
			return
		}
	}
}
