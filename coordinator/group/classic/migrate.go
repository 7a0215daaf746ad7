package classic

import "github.com/kcoord/kcoord/coordinator/group/internal/kind"

// Roster returns the members, so that a group of another kind can take them over.
func (g *Group) Roster() kind.Roster {
	r := kind.Roster{Generation: g.generation, Protocol: g.protocol, Settled: g.state == stable, Turnover: g.turnover.Clone()}
	for _, mb := range g.sorted {
		m := kind.Member{Member: mb.written(nil)}
		for _, p := range mb.protocols {
			m.Protocols = append(m.Protocols, kind.Protocol{Name: p.name, Metadata: p.metadata})
		}
		r.Members = append(r.Members, m)
	}
	return r
}

// RejoinParked tells the members with parked requests to join again, because a group of another kind has taken over these
// members.
func (g *Group) RejoinParked(s *Step) { g.replyToParked(s, rebalanceInProgress) }

// Adopt creates a classic group from the members of a group of another kind, writes its record, and returns it. The members must
// have a protocol in common. Adopt starts a rebalance, so that one member learns that it is the leader. That is necessary because
// only the leader reacts to new partitions (KAFKA-21860).
func Adopt(s *Step, id string, r kind.Roster) *Group {
	g := New(id, s.Now)
	g.state, g.protocolType, g.generation, g.turnover = stable, kind.ConsumerProtocol, r.Generation, r.Turnover
	for i := range r.Members {
		var ps []protocol
		for _, p := range r.Members[i].Protocols {
			ps = append(ps, protocol{name: p.Name, metadata: p.Metadata})
		}
		mb := restored(&r.Members[i].Member, ps)
		g.add(mb)
		g.renewSession(s, mb)
	}
	chosen := g.vote()
	g.protocol = &chosen
	g.learnTopics()
	rec := g.record()
	rec.Classic.Leader = nil // without a leader, Load starts the rebalance again after a crash
	g.rebalance(s, kind.ProtocolChanged, nil, nil)
	s.Out.Record(rec)
	s.CheckExpiry = true
	return g
}

// isFromBeforeAdoption reports whether the protocol in a member's SyncGroup may date from before this group was converted from a
// consumer group to a classic one. The consumer group told each member to use the first protocol in that member's own list
// (KAFKA-21858).
func (g *Group) isFromBeforeAdoption(mb *member, protocol string) bool {
	isAdopted := g.state == preparingRebalance && g.latest.Cause == kind.ProtocolChanged
	return isAdopted && (mb.isRestored || mb.offers(protocol))
}
