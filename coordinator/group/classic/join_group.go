package classic

import (
	"fmt"
	"io"
	"time"
	"uuid"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
)

// newMemberTimeout limits how long a new member waits for its first reply. After this time the member is removed. It
// cannot send heartbeats while it waits, so this is the only way to notice that its client is gone.
const newMemberTimeout = 5 * time.Minute

// Client is the client that sent a request.
type Client kind.Client

// Join is a JoinGroup request. The reply is a *kmsg.JoinGroupResponse at the end of the join phase. The caller may
// reuse the metadata's memory after the call.
type Join struct {
	Client
	*kmsg.JoinGroupRequest
	MemberIDRequired bool // a new dynamic member gets an id first and joins again with it (v4, KIP-394)
	SkipsAssignment  bool // a static leader that returns can be told to skip the assignment (v9, KIP-814)
}

// Entity returns the group's id.
func (r Join) Entity() (string, bool) { return r.Group, true }

// Join adds a member to the group, or updates it. The request is parked until the join phase ends.
func (g *Group) Join(s *Step, tok machine.Token, r Join) {
	switch {
	case !g.hasRoom(s.Config.MaxSize, r.MemberID):
		if mb := g.members[r.MemberID]; mb != nil {
			g.remove(s, mb, "did not fit into group.max.size")
		}
		g.removePending(s, r.MemberID)
		s.Out.Reply(tok, JoinError(groupMaxSizeReached, ""))
	case r.MemberID == "":
		g.joinNew(s, tok, r)
	default:
		g.joinKnown(s, tok, r)
	}
}

// hasRoom applies group.max.size. During the join phase only members that have joined count. So if the setting was
// lowered, the last members to join are refused.
func (g *Group) hasRoom(size int, memberID string) bool {
	mb := g.members[memberID]
	switch g.state {
	case preparingRebalance:
		return mb != nil && len(mb.joins) > 0 || g.joining < size
	case completingRebalance, stable:
		return mb != nil || len(g.sorted) < size
	}
	return true
}

// joinNew handles a request without a member id.
func (g *Group) joinNew(s *Step, tok machine.Token, r Join) {
	ps := protocolsOf(r)
	switch {
	case !g.supports(r.ProtocolType, ps):
		s.Out.Reply(tok, JoinError(inconsistentGroupProtocol, ""))
	case !writable(s, r):
		s.Out.Reply(tok, JoinError(unknownServerError, ""))
	case !g.mayJoin(s, ps, r):
		s.Out.Reply(tok, JoinError(coordinatorNotAvailable, ""))
	case r.InstanceID != nil && g.statics[*r.InstanceID] != nil:
		g.joinAgain(s, tok, g.statics[*r.InstanceID], newMemberID(s, *r.InstanceID), ps, r)
	case r.InstanceID != nil:
		g.admit(s, tok, newMemberID(s, *r.InstanceID), ps, r)
	case r.MemberIDRequired: // KIP-394
		mb := &member{id: newMemberID(s, r.Client.ID), clientHost: r.Client.Host}
		g.addPending(s, mb, millis(r.SessionTimeoutMillis))
		s.Out.Reply(tok, JoinError(memberIDRequired, mb.id))
	default:
		g.admit(s, tok, newMemberID(s, r.Client.ID), ps, r)
	}
}

// joinKnown handles a request with a member id.
func (g *Group) joinKnown(s *Step, tok machine.Token, r Join) {
	ps := protocolsOf(r)
	if !g.supports(r.ProtocolType, ps) {
		s.Out.Reply(tok, JoinError(inconsistentGroupProtocol, r.MemberID))
		return
	}
	if g.pending[r.MemberID] != nil {
		if r.InstanceID != nil || !writable(s, r) { // as in Kafka: static members are never pending
			s.Out.Reply(tok, JoinError(unknownServerError, ""))
			return
		}
		if !g.mayJoin(s, ps, r) {
			s.Out.Reply(tok, JoinError(coordinatorNotAvailable, r.MemberID))
			g.endSession(s, g.pending[r.MemberID]) // remove the pending member, so that the others do not wait for it
			return
		}
		g.removePending(s, r.MemberID)
		g.admit(s, tok, r.MemberID, ps, r)
		return
	}
	mb, code := g.check(r.MemberID, r.InstanceID)
	switch {
	case code != none:
		s.Out.Reply(tok, JoinError(code, r.MemberID))
	case !writable(s, r):
		s.Out.Reply(tok, JoinError(unknownServerError, ""))
	case g.state == completingRebalance && sameProtocols(mb.protocols, ps):
		s.Out.Reply(tok, g.joined(mb)) // the member repeats its request, because it has missed the reply
	case g.state == stable && g.leader != mb && sameProtocols(mb.protocols, ps):
		// The member's protocols have not changed, so no rebalance is needed. The leader is an exception: its join causes a
		// rebalance, because the leader may know of changes that its metadata does not show.
		s.Out.Reply(tok, g.joined(mb))
	case g.state == empty:
		s.Out.Reply(tok, JoinError(unknownMemberID, r.MemberID))
	case !g.mayJoin(s, ps, r):
		s.Out.Reply(tok, JoinError(coordinatorNotAvailable, r.MemberID))
	default:
		cause := MetadataChanged
		if sameProtocols(mb.protocols, ps) {
			cause = LeaderRejoined
		}
		g.update(tok, mb, ps, r)
		g.rebalanceOrComplete(s, cause, mb, r.Reason)
	}
}

// admit adds a new member.
func (g *Group) admit(s *Step, tok machine.Token, id string, ps []protocol, r Join) {
	mb := &member{
		id: id, instance: r.InstanceID, clientID: r.Client.ID, clientHost: r.Client.Host,
		rebalanceTimeout: millis(r.RebalanceTimeoutMillis), sessionTimeout: millis(r.SessionTimeoutMillis),
		protocols: cloned(ps), isNew: true, joins: []machine.Token{tok},
	}
	if g.state == preparingRebalance && g.previous == empty {
		g.joinedDuringWait = true
	}
	if len(g.sorted) == 0 {
		g.protocolType = r.ProtocolType
	}
	g.add(mb)
	g.turnover = g.turnover.Join(mb.id)
	g.setSession(s, mb, newMemberTimeout)
	g.rebalanceOrComplete(s, MemberJoined, mb, r.Reason)
}

// joinAgain handles a static member that returns without its member id. The member gets a new id, and the old id is
// fenced (KIP-345).
func (g *Group) joinAgain(s *Step, tok machine.Token, old *member, id string, ps []protocol, r Join) {
	wasLeader, oldLeader := g.leader == old, g.leaderID()
	g.replyToJoin(s, old, JoinError(fencedInstanceID, old.id))
	g.replyToSync(s, old, SyncError(fencedInstanceID))
	mb := g.replace(old, id, r.Client)
	s.Timers.cancel(&old.session)
	g.renewSession(s, mb) // this uses the old member's session timeout; the request's timeout applies from the next heartbeat on
	g.update(tok, mb, ps, r)
	switch {
	case g.state == completingRebalance: // the leader may already have sent an assignment for the old id
		g.rebalance(s, StaticMemberReturned, mb, r.Reason)
	case g.state == stable && g.topicsDiffer(old, mb): // Kafka does not rebalance here (KAFKA-12759)
		g.rebalance(s, MetadataChanged, mb, r.Reason)
	case g.state == stable && g.protocol != nil && mb.offers(*g.protocol) && g.vote() == *g.protocol:
		g.learnTopics()
		s.CheckExpiry = true
		s.Out.Record(g.record())
		resp := g.joined(mb)
		if r.SkipsAssignment {
			resp.SkipAssignment = wasLeader
		} else { // name the old member id as the leader, or the client would act as leader and send assignments (KIP-814)
			resp.LeaderID, resp.Members = oldLeader, nil
		}
		g.replyToJoin(s, mb, resp)
	case g.state == stable:
		g.rebalance(s, StaticMemberReturned, mb, r.Reason)
	default:
		g.completeIfJoined(s)
	}
}

// update stores the values of a member's request, and parks the request.
func (g *Group) update(tok machine.Token, mb *member, ps []protocol, r Join) {
	g.countSupport(mb, -1)
	g.bytes += sizeOf(ps) - sizeOf(mb.protocols)
	mb.protocols, mb.isRestored = cloned(ps), false
	g.countSupport(mb, 1)
	mb.rebalanceTimeout, mb.sessionTimeout = millis(r.RebalanceTimeoutMillis), millis(r.SessionTimeoutMillis)
	if len(mb.joins) == 0 {
		g.joining++
	}
	mb.joins = append(mb.joins, tok)
}

// RefuseRejoin returns the response for a rejoining static member whose new metadata is too large to be stored. The group stays
// in its last stored generation, in which the member has its old id.
func (g *Group) RefuseRejoin() *kmsg.JoinGroupResponse {
	resp := JoinError(unknownServerError, "")
	resp.Generation, resp.LeaderID = g.generation, g.leaderID()
	resp.Protocol, resp.ProtocolType = g.protocol, new(g.protocolType)
	return resp
}

// joined returns the response for a member that has joined. Only the leader gets the list of members.
func (g *Group) joined(mb *member) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Generation, resp.Protocol, resp.MemberID = g.generation, g.protocol, mb.id
	protocolType := g.protocolType
	resp.ProtocolType = &protocolType
	resp.LeaderID = g.leaderID()
	if g.leader == mb {
		resp.Members = make([]kmsg.JoinGroupResponseMember, len(g.sorted))
		for i, o := range g.sorted {
			resp.Members[i] = kmsg.JoinGroupResponseMember{MemberID: o.id, InstanceID: o.instance, ProtocolMetadata: o.metadata(g.protocol)}
		}
	}
	return resp
}

// JoinError returns a response with an error code.
func JoinError(code int16, memberID string) *kmsg.JoinGroupResponse {
	return kind.JoinError(code, memberID)
}

// replyToJoin replies to a member's parked JoinGroup requests.
func (g *Group) replyToJoin(s *Step, mb *member, resp *kmsg.JoinGroupResponse) {
	if len(mb.joins) == 0 {
		return
	}
	g.joining--
	for i, tok := range mb.joins {
		if i > 0 { // two receivers must not share a response
			again := *resp
			resp = &again
		}
		s.Out.Reply(tok, resp)
	}
	mb.joins = nil
}

// newMemberID returns a random id that starts with the id of the client or instance, as in Kafka.
func newMemberID(s *Step, prefix string) string {
	var u uuid.UUID
	if _, err := io.ReadFull(s.Rand, u[:]); err != nil {
		panic(fmt.Sprintf("no randomness for member ids: %v", err))
	}
	u[6], u[8] = u[6]&0x0f|0x40, u[8]&0x3f|0x80
	return prefix + "-" + u.String()
}

// maxMetadataBatches limits the total size of a member's metadata for all its protocols, as a multiple of the maximum batch size.
// The group's record contains the metadata of only one protocol, which must fit in one batch.
const maxMetadataBatches = 4

// writable reports whether the strings and the metadata of a joining member are small enough for the group's record.
func writable(s *Step, r Join) bool {
	const uuid = 1 + 36 // length of "-" and the uuid, which follow the client's or the instance's id in a member id
	if state.TooLong(r.ProtocolType) || len(r.Client.ID)+uuid > state.MaxString || state.TooLong(r.Client.Host) {
		return false
	}
	if r.InstanceID != nil && len(*r.InstanceID)+uuid > state.MaxString {
		return false
	}
	metadata := 0
	for _, p := range r.Protocols {
		if state.TooLong(p.Name) {
			return false
		}
		metadata += len(p.Metadata)
		p.UnknownTags.Each(func(_ uint32, value []byte) { metadata += len(value) })
	}
	return metadata <= maxMetadataBatches*s.Config.maxBatch()
}

func millis(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }
