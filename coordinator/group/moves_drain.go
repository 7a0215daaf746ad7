package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/consumer"
	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// A broker cannot import members. So kcoord drains a group before it gives the group back to the broker: each member gives up its
// partitions, and is then removed. The member's next request to join waits until the broker has the group. Nobody gets new
// partitions meanwhile, so the members may commit until they are removed. If the give-back is undone, they join at kcoord again.

// Drain asks which members and transactions still keep kcoord from giving a group back to the broker. The response is a Drained.
type Drain struct{ Group string }

// Drained is the response to Drain.
type Drained struct {
	Observed
	Offsets      int
	Transactions int // the number of transactions that have pending offsets in the group

	Needs *kind.Needs // the settings that the members need at the broker; nil while draining, or without members
}

// Entity implements Request.
func (r Drain) Entity() (string, bool) { return r.Group, true }

// cooperative is the name of Kafka's cooperative assignor. To drain a group that uses it, kcoord acts as the group's leader and
// sends empty assignments. It does so for no other assignor: members of Streams and Connect expect their own data in an
// assignment, and would not accept an empty one.
const cooperative = "cooperative-sticky"

// isDraining reports whether the group is moving back to the broker, and the move is in the phase that removes the members.
func (e *entry) isDraining() bool {
	move := e.own.Move()
	return move != nil && move.To == ownership.Broker && move.Serves == ownership.Kcoord
}

// waitsForBroker reports whether a request would add a member. Such a request must wait while the group is being drained.
func (m *Machine) waitsForBroker(e *entry, req Request) bool {
	holder := func(id string, instance *string) int16 {
		if e.members == nil {
			return unknownMemberID
		}
		_, _, code := e.members.Holder(id, instance)
		return code
	}
	switch r := req.(type) {
	case Join:
		return holder(r.MemberID, r.InstanceID) == unknownMemberID
	case ConsumerHeartbeat:
		return r.MemberEpoch == 0 && (e.consumer() == nil || holder(r.MemberID, r.InstanceID) != none)
	}
	return false
}

// drains handles the requests that get a different answer while the group's members are removed for a move to the broker. It
// reports whether it has handled req.
func (o *operation) drains(req Request) bool {
	o.m.consumers.IsDraining = true
	defer func() { o.m.consumers.IsDraining = false }()
	switch r := req.(type) {
	case Heartbeat:
		answer(o, r, (*Machine).drainHeartbeat, refuseHeartbeat)
	case Join:
		answer(o, r, (*Machine).drainJoin, refuseJoin)
	case Sync:
		answer(o, r, (*Machine).drainSync, refuseSync)
	case ConsumerHeartbeat:
		answer(o, r, (*Machine).drainConsumer, refuseConsumerHeartbeat)
	default:
		return false
	}
	return true
}

func (m *Machine) drainHeartbeat(e *entry, r Heartbeat, _ *output) *kmsg.HeartbeatResponse {
	resp := e.members.Heartbeat(r)
	if resp.ErrorCode == none && !m.env.IsDiskBlocked() { // while the disk is full, do not tell the member to join again, because its JoinGroup would be refused
		resp.ErrorCode = rebalanceInProgress
	}
	return resp
}

// drainJoin handles a JoinGroup while the group moves to the broker. It removes the member, unless the member must first fetch an
// empty assignment. A member with an eager assignor has given up its partitions before it joins. Other members give them up when
// they learn that they were removed.
func (m *Machine) drainJoin(e *entry, r Join, out *output) *kmsg.JoinGroupResponse {
	generation, protocol, code := e.members.Holder(r.MemberID, r.InstanceID)
	switch {
	case r.MemberID == "": // a known static member has restarted, so it joins without a member id
		code = coordinatorLoadInProgress
	case code != none:
		return refuseJoin(r, code)
	case protocol == cooperative && slices.ContainsFunc(r.Protocols, ownsPartitions):
		resp := kind.JoinError(none, r.MemberID)
		resp.Generation, resp.ProtocolType, resp.Protocol, resp.LeaderID = generation, new(r.ProtocolType), &protocol, "kcoord"
		return resp
	default:
		code = unknownMemberID
		if r.InstanceID != nil {
			e.own.NoteDrained(ownership.StaticMember{Instance: *r.InstanceID, ID: r.MemberID})
		}
	}
	m.writeWithout(e, r, out)
	leaving := kmsg.LeaveGroupRequestMember{MemberID: r.MemberID, InstanceID: r.InstanceID, Reason: new(kind.GivenBack)}
	e.members.Leave(Leave{&kmsg.LeaveGroupRequest{Group: e.id, Members: []kmsg.LeaveGroupRequestMember{leaving}}})
	return refuseJoin(r, code)
}

// writeWithout writes a classic group's latest generation again, without the member that sent r. Otherwise a restart would bring
// the member back, and the group's move to the broker would wait until the member's session ends.
func (m *Machine) writeWithout(e *entry, r Join, out *output) {
	g := m.hard.Group(e.id)
	if e.classic() == nil || e.classic().MemberCount() == 1 || g == nil || g.Classic() == nil { // if this is the last member, its removal writes the group's record anyway
		return
	}
	rest := *g.Classic()
	rest.Members = slices.DeleteFunc(slices.Clone(rest.Members), func(mb state.Member) bool {
		return mb.ID == r.MemberID || r.InstanceID != nil && mb.InstanceID != nil && *mb.InstanceID == *r.InstanceID
	})
	if len(rest.Members) == len(g.Classic().Members) {
		return
	}
	rest.Leader, rest.Since = nil, m.now // without a leader, the group rebalances when it is loaded
	out.Record(state.Record{Kind: state.KindGroup, Group: e.id, Classic: &rest})
}

func ownsPartitions(p kmsg.JoinGroupRequestProtocol) bool {
	var sub kmsg.ConsumerMemberMetadata
	return p.Name == cooperative && sub.ReadFrom(p.Metadata) == nil &&
		slices.ContainsFunc(sub.OwnedPartitions, func(t kmsg.ConsumerMemberMetadataOwnedPartition) bool { return len(t.Partitions) > 0 })
}

func (m *Machine) drainSync(e *entry, r Sync, _ *output) *kmsg.SyncGroupResponse {
	switch _, protocol, code := e.members.Holder(r.MemberID, r.InstanceID); {
	case code != none:
		return refuseSync(r, code)
	case protocol != cooperative, r.Protocol != nil && *r.Protocol != cooperative:
		return refuseSync(r, rebalanceInProgress)
	}
	resp := refuseSync(r, none)
	resp.ProtocolType, resp.Protocol = new(kind.ConsumerProtocol), new(cooperative)
	resp.MemberAssignment = new(kmsg.ConsumerMemberAssignment).AppendTo(nil)
	return resp
}

func (m *Machine) drainConsumer(e *entry, req ConsumerHeartbeat, out *output) *ConsumerReply {
	r := consumer.Heartbeat{ConsumerGroupHeartbeatRequest: req.ConsumerGroupHeartbeatRequest, Settings: req.Settings, Reply: req.Reply}
	if e.consumer() == nil || r.Check(&m.cfg.Consumer) != nil {
		return m.consumerHeartbeat(e, req, out) // the ordinary handler returns the right error for this request
	}
	r.IsReadOnly = m.env.IsDiskBlocked()
	reply, failure := e.consumer().Drain(r)
	if failure != nil {
		return failure.Reply()
	}
	return reply
}

// drain handles a Drain request. If the group is being drained, it also tells the members with parked requests to join again, and
// removes the absent static members. Neither of these two kinds of members would send another request by itself.
func (m *Machine) drain(e *entry, _ Drain, _ *output) Drained {
	switch {
	case !e.isDraining():
	case e.classic() != nil:
		e.classic().RejoinParked(&m.step)
	case e.consumer() != nil && m.cfg.Consumer.Enabled:
		e.consumer().RemoveAbsent()
	}
	d := Drained{Observed: m.observe(e, Observe{}, nil)}
	if g := m.hard.Group(e.id); g != nil {
		d.Offsets, d.Transactions = g.Offsets(), len(g.Transactions())
	}
	if len(d.Members) > 0 && !e.isDraining() {
		d.Needs = new(e.members.Needs())
	}
	if !e.isSupported() {
		d.Type = kindNames[e.kind]
	}
	return d
}

func refuseDrain(r Drain, code int16) Drained {
	return Drained{Observed: refuseObserve(Observe(r), code)}
}
