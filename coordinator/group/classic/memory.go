package classic

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
)

const (
	// These are the bytes of memory that a member and a protocol take, not counting their strings and byte slices.
	memberBytes   = 512
	protocolBytes = 128
	// restoredGrowth is the factor by which the protocols of a loaded member may grow, even beyond Config.MaxMemberBytes. They
	// must be able to grow, because the group's record stores only one protocol for each member, while the member's next
	// JoinGroup contains all of them.
	restoredGrowth = 8
	// usualClientID is the longest client id, in bytes, with which a static member can restart without the id being checked
	// against Config.MaxMemberBytes.
	usualClientID = 256
)

// Refusal reports a JoinGroup or SyncGroup that would have exceeded Config.MaxMemberBytes.
type Refusal = kind.Refusal

// MemberBytes returns how many bytes the group counts against Config.MaxMemberBytes. The result is at least the size of the
// members in the group's latest record, because that record stays in memory until the next one is written.
func (g *Group) MemberBytes() int { return max(g.bytes, g.writtenBytes) }

// size returns the memory of a member without its assignment.
func (mb *member) size() int {
	size := memberBytes + 2*len(mb.clientID) + len(mb.clientHost)
	if mb.instance != nil {
		size += 2 * len(*mb.instance)
	}
	return size + sizeOf(mb.protocols)
}

func sizeOf(ps []protocol) (size int) {
	for _, p := range ps {
		size += protocolBytes + len(p.name) + len(p.metadata) + len(p.tags)
	}
	return size
}

func (g *Group) setAssignment(mb *member, assignment []byte) {
	g.bytes += len(assignment) - len(mb.assignment)
	mb.assignment = assignment
}

// mayJoin reports whether the node has memory for a JoinGroup request with these protocols.
func (g *Group) mayJoin(s *Step, ps []protocol, r Join) bool {
	old := g.members[r.MemberID]
	if r.MemberID == "" && r.InstanceID != nil {
		old = g.statics[*r.InstanceID]
	}
	if old == nil {
		mb := member{instance: r.InstanceID, clientID: r.Client.ID, clientHost: r.Client.Host, protocols: ps}
		return g.mayGrow(s, mb.size(), 1, r.Client)
	}
	growth := sizeOf(ps) - sizeOf(old.protocols)
	if old.isRestored && sizeOf(ps) <= restoredGrowth*sizeOf(old.protocols) {
		growth = 0
	}
	if r.MemberID == "" && len(r.Client.ID) > usualClientID {
		growth += 2 * (len(r.Client.ID) - len(old.clientID))
	}
	return growth <= 0 || g.mayGrow(s, growth, 1, r.Client)
}

// mayAssign reports whether the node has memory for the leader's assignments. They always fit if they are no larger than the
// assignments in the group's latest record. So an existing group can finish a rebalance even when memory is short.
func (g *Group) mayAssign(s *Step, assignments []kmsg.SyncGroupRequestGroupAssignment) bool {
	size := 0
	for _, a := range assignments {
		size += len(a.MemberAssignment)
	}
	return size <= g.assignedBytes || g.mayGrow(s, size, len(g.sorted), Client{ID: g.leader.clientID, Host: g.leader.clientHost})
}

// noteWritten remembers the size of the members and of their assignments. It is called when the group's record is written or
// loaded.
func (g *Group) noteWritten() {
	g.writtenBytes, g.assignedBytes = 0, 0
	for _, mb := range g.sorted {
		g.writtenBytes += mb.size() + len(mb.assignment)
		g.assignedBytes += len(mb.assignment)
	}
}

// mayGrow reports whether the node has memory for n more bytes. The argument members is the number of members that need these
// bytes together. If memory is short, mayGrow sets s.Refused.
func (g *Group) mayGrow(s *Step, n, members int, c Client) bool {
	r := Refusal{Group: g.id, Client: kind.Client(c), Bytes: g.bytes + n - g.MemberBytes()}
	if s.Config.MaxMemberBytes == 0 || r.Bytes <= 0 {
		return true
	}
	r.Used = s.UsedMemberBytes()
	if kind.Exceeds(r, members, s.Config.MaxMemberBytes) {
		s.Refused = &r
	}
	return s.Refused == nil
}
