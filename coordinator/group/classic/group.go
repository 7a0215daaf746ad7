package classic

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
)

// Group is a classic group with its members.
type Group struct {
	id              string
	state, previous groupState
	since           time.Time // when the group entered its current state; zero if not known
	changes         uint64    // the result of the method Changes
	protocolType    string    // "" if the group never had members
	generation      int32
	protocol        *string // protocol of the current generation; nil if it has none
	leader          *member // nil if there are no members

	members  map[string]*member
	sorted   []*member          // members by id
	statics  map[string]*member // static members by instance id (KIP-345)
	pending  map[string]*member // members that got an id and have not joined with it yet (KIP-394)
	joining  int                // members with a parked JoinGroup
	unsynced int                // members that have not synced in this generation
	support  map[string]int     // protocol → number of members that support it
	// isFromRecord means that members of this generation were loaded from the group's record. Their other protocols are unknown,
	// because the record stores only one protocol for each member.
	isFromRecord bool

	bytes         int // memory of the members, including pending ones
	writtenBytes  int // memory of the members in the group's latest record
	assignedBytes int // size of the assignments in the group's latest record

	topics      map[string]struct{} // topics to which members subscribe
	topicsKnown bool

	// The first rebalance of an empty group is delayed, so that more members can join (KIP-134).
	initialDelay     time.Duration // the current delay
	delayLeft        time.Duration // limit for the sum of all further delays
	joinedDuringWait bool          // a member has joined during the current delay

	join, sync Timer
	latest     *Rebalance // latest rebalance; nil if there was none since the group was loaded
	turnover   *kind.Turnover
}

// New returns a group that is empty since the given time. The time is zero for a group that only has offsets.
func New(id string, since time.Time) *Group {
	g := &Group{id: id, state: empty, previous: dead, since: since}
	g.join.Of.Group = g
	g.sync.Of = Event{Group: g, kind: syncPhaseEnds}
	return g
}

// Load returns a group in the generation that its latest record stores. Its members get new sessions. The argument written is
// that record, or nil if the group only has offsets.
func Load(s *Step, id string, written *state.Classic) *Group {
	if written == nil {
		return New(id, time.Time{})
	}
	g := New(id, written.Since)
	g.protocolType, g.generation, g.protocol = written.ProtocolType, written.Generation, written.Protocol
	for i := range written.Members {
		g.load(&written.Members[i])
	}
	if written.Leader != nil && g.members[*written.Leader] != nil {
		g.leader = g.members[*written.Leader]
	}
	if len(g.sorted) > 0 {
		g.state, g.isFromRecord = stable, g.protocol != nil
	}
	g.learnTopics()
	g.noteWritten()
	for _, mb := range g.sorted {
		g.setSession(s, mb, mb.sessionTimeout+s.SessionGrace)
	}
	switch {
	case len(g.sorted) > s.Config.MaxSize: // group.max.size was lowered
		g.rebalance(s, MaxSizeLowered, nil, nil)
	case len(g.sorted) > 0 && written.Leader == nil: // a record without a leader asks for a rebalance; see Adopt
		g.rebalance(s, kind.ProtocolChanged, nil, nil)
	}
	return g
}

func (g *Group) load(w *state.Member) {
	if g.members[w.ID] != nil {
		return
	}
	var protocolName string
	if g.protocol != nil {
		protocolName = *g.protocol
	}
	mb := restored(w, []protocol{{name: protocolName, metadata: w.Subscription}})
	mb.isRestored = true
	g.add(mb)
}

func restored(w *state.Member, ps []protocol) *member {
	return &member{
		id: w.ID, instance: w.InstanceID, clientID: w.ClientID, clientHost: w.ClientHost,
		rebalanceTimeout: w.RebalanceTimeout, sessionTimeout: w.SessionTimeout, protocols: ps, assignment: w.Assignment,
	}
}

// Close stops the group's timers. Parked requests get COORDINATOR_LOAD_IN_PROGRESS, so clients try again.
func (g *Group) Close(s *Step) {
	g.replyToParked(s, coordinatorLoadInProgress)
	for _, mb := range g.sorted {
		s.Timers.cancel(&mb.session)
	}
	for _, mb := range g.pending {
		s.Timers.cancel(&mb.session)
	}
	s.Timers.cancel(&g.join)
	s.Timers.cancel(&g.sync)
	g.transitionTo(dead, s.Now)
}

func (g *Group) replyToParked(s *Step, code int16) {
	for _, mb := range g.sorted {
		g.replyToJoin(s, mb, JoinError(code, mb.id))
		g.replyToSync(s, mb, SyncError(code))
	}
}

// ID returns the group's id.
func (g *Group) ID() string { return g.id }

// State returns the name of the group's state.
func (g *Group) State() string { return g.state.String() }

// ProtocolType returns the protocol type of the members, or "" if the group never had members.
func (g *Group) ProtocolType() string { return g.protocolType }

// Changes returns a number that grows when the state or the members change.
func (g *Group) Changes() uint64 { return g.changes }

// Empty reports whether the group has no members.
func (g *Group) Empty() bool { return g.state == empty }

// MemberCount returns the number of members.
func (g *Group) MemberCount() int { return len(g.members) }

// Idle reports whether the group has no members and expects none.
func (g *Group) Idle() bool { return g.state == empty && len(g.pending) == 0 }

// Describe returns the response to DescribeGroups, and the generation.
func (g *Group) Describe() (*kmsg.DescribeGroupsResponseGroup, int32) {
	resp := kmsg.NewDescribeGroupsResponseGroup()
	resp.Group, resp.State, resp.ProtocolType = g.id, g.state.String(), g.protocolType
	if g.state == stable && g.protocol != nil {
		resp.Protocol = *g.protocol
	}
	resp.Members = make([]kmsg.DescribeGroupsResponseGroupMember, len(g.sorted))
	for i, mb := range g.sorted {
		d := kmsg.DescribeGroupsResponseGroupMember{
			MemberID: mb.id, InstanceID: mb.instance, ClientID: mb.clientID, ClientHost: mb.clientHost, MemberAssignment: mb.assignment,
		}
		if g.state == stable { // during a rebalance, a member may not support the group's current protocol
			d.ProtocolMetadata = mb.metadata(g.protocol)
		}
		resp.Members[i] = d
	}
	return &resp, g.generation
}

// record returns the record of the current generation, which the caller writes.
func (g *Group) record() state.Record {
	g.noteWritten()
	c := &state.Classic{ProtocolType: g.protocolType, Generation: g.generation, Protocol: g.protocol, Since: g.since}
	if id := g.leaderID(); id != "" {
		c.Leader = &id
	}
	if len(g.sorted) > 0 {
		c.Members = make([]state.Member, len(g.sorted))
	}
	for i, mb := range g.sorted {
		c.Members[i] = mb.written(g.protocol)
	}
	return state.Record{Kind: state.KindGroup, Group: g.id, Classic: c}
}

// written returns the member as the group's record stores it, with its metadata for the given protocol. The protocol may be nil.
func (mb *member) written(protocol *string) state.Member {
	return state.Member{
		ID: mb.id, InstanceID: mb.instance, ClientID: mb.clientID, ClientHost: mb.clientHost,
		RebalanceTimeout: mb.rebalanceTimeout, SessionTimeout: mb.sessionTimeout,
		Subscription: mb.metadata(protocol), Assignment: mb.assignment,
	}
}
