package classic

import (
	"cmp"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/machine"
)

// member is a member of a group, or a pending member: one that has got its id and has not joined with it yet.
type member struct {
	id               string
	instance         *string
	clientID         string
	clientHost       string
	rebalanceTimeout time.Duration
	sessionTimeout   time.Duration
	protocols        []protocol // the preferred one first
	assignment       []byte
	isNew            bool // its first JoinGroup is parked, so it cannot send heartbeats yet
	isRestored       bool // its protocols come from the group's record
	// joins and syncs are parked requests. There are several if the client sent a request again. All get the same
	// reply.
	joins, syncs []machine.Token
	unsynced     bool // has not synced in this generation
	session      Timer
}

func (g *Group) add(mb *member) {
	if g.members == nil {
		g.members, g.support = map[string]*member{}, map[string]int{}
	}
	if g.leader == nil {
		g.leader = mb
	}
	g.index(mb)
	g.countSupport(mb, 1)
	g.bytes += mb.size() + len(mb.assignment)
	if len(mb.joins) > 0 {
		g.joining++
	}
}

// index adds a member to the maps and to the sorted list.
func (g *Group) index(mb *member) {
	g.changes++
	g.members[mb.id] = mb
	i, found := g.find(mb.id)
	if found {
		g.sorted[i] = mb
	} else {
		g.sorted = slices.Insert(g.sorted, i, mb)
	}
	if mb.instance != nil {
		if g.statics == nil {
			g.statics = map[string]*member{}
		}
		g.statics[*mb.instance] = mb
	}
}

// remove removes a member that has no parked requests, and ends its session. The argument because is the reason that the group's
// history shows.
func (g *Group) remove(s *Step, mb *member, because string) {
	s.Timers.cancel(&mb.session)
	g.changes++
	delete(g.members, mb.id)
	g.turnover = g.turnover.Leave(mb.id, because)
	if i, found := g.find(mb.id); found {
		g.sorted = slices.Delete(g.sorted, i, i+1)
	}
	if mb.instance != nil {
		delete(g.statics, *mb.instance)
	}
	g.countSupport(mb, -1)
	g.bytes -= mb.size() + len(mb.assignment)
	if mb.unsynced {
		mb.unsynced = false
		g.unsynced--
	}
	if g.leader == mb {
		g.leader = nil
		if len(g.sorted) > 0 {
			g.leader = g.sorted[0]
		}
	}
}

// replace replaces a static member by one with a new member id, and the client id and host of c. Kafka keeps the old client id
// and host (KAFKA-15704).
func (g *Group) replace(old *member, id string, c Client) *member {
	mb := &member{
		id: id, instance: old.instance, clientID: c.ID, clientHost: c.Host,
		rebalanceTimeout: old.rebalanceTimeout, sessionTimeout: old.sessionTimeout,
		protocols: old.protocols, assignment: old.assignment, unsynced: old.unsynced,
	}
	g.bytes += mb.size() - old.size()
	wasLeader := g.leader == old
	delete(g.members, old.id)
	g.turnover = g.turnover.Leave(old.id, kind.Replaced).Join(id)
	if i, found := g.find(old.id); found {
		g.sorted = slices.Delete(g.sorted, i, i+1)
	}
	g.index(mb)
	if wasLeader {
		g.leader = mb
	}
	return mb
}

func (g *Group) find(id string) (int, bool) {
	return slices.BinarySearchFunc(g.sorted, id, func(mb *member, id string) int { return cmp.Compare(mb.id, id) })
}

// check finds the member that sent a request. Its checks have the same order as Kafka's. If another member has taken
// over the instance id, the sender is fenced.
func (g *Group) check(id string, instance *string) (*member, int16) {
	if instance != nil {
		switch static := g.statics[*instance]; {
		case static == nil:
			return nil, unknownMemberID
		case static.id != id:
			return nil, fencedInstanceID
		}
	}
	if mb := g.members[id]; mb != nil {
		return mb, none
	}
	return nil, unknownMemberID
}

func (g *Group) leaderID() string {
	if g.leader == nil {
		return ""
	}
	return g.leader.id
}

// rebalanceTimeout returns the longest rebalance timeout of all members.
func (g *Group) rebalanceTimeout() time.Duration {
	var longest time.Duration
	for _, mb := range g.sorted {
		longest = max(longest, mb.rebalanceTimeout)
	}
	return longest
}

func (g *Group) allJoined() bool { return g.joining == len(g.sorted) && len(g.pending) == 0 }

func (mb *member) metadata(protocol *string) []byte {
	if protocol != nil {
		for _, p := range mb.protocols {
			if p.name == *protocol {
				return p.metadata
			}
		}
	}
	return nil
}

// Holder returns the generation and the protocol in which a member got its assignment. If the member does not exist or is fenced,
// it returns an error code instead.
func (g *Group) Holder(id string, instance *string) (generation int32, protocol string, code int16) {
	if _, code = g.check(id, instance); code != none || g.protocol == nil {
		return 0, "", code
	}
	return g.generation, *g.protocol, none
}
