package classic

import (
	"bytes"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/machine"
)

// Sync replies with a member's assignment. Requests are parked until the leader has sent the assignments.
func (g *Group) Sync(s *Step, tok machine.Token, r *kmsg.SyncGroupRequest) {
	var mb *member
	var code int16
	switch {
	case r.Group == "" || state.TooLong(r.Group):
		code = invalidGroupID
	case g == nil || g.state == empty:
		code = unknownMemberID
	default:
		mb, code = g.checkSync(r)
	}
	if code == none && g.state == preparingRebalance {
		code = rebalanceInProgress
	}
	if code != none {
		s.Out.Reply(tok, SyncError(code))
		return
	}
	g.synced(s, mb)
	if g.state == stable {
		s.Out.Reply(tok, g.assigned(mb))
		return
	}
	mb.syncs = append(mb.syncs, tok)
	if g.leader == mb {
		g.assign(s, r.GroupAssignment)
	}
}

// checkSync checks the member, its generation and its protocol.
func (g *Group) checkSync(r *kmsg.SyncGroupRequest) (*member, int16) {
	mb, code := g.check(r.MemberID, r.InstanceID)
	switch {
	case code != none:
		return nil, code
	case r.Generation != g.generation:
		return nil, illegalGeneration
	case r.ProtocolType != nil && g.protocolType != "" && *r.ProtocolType != g.protocolType:
		return nil, inconsistentGroupProtocol // KIP-559
	case r.Protocol != nil && g.protocol != nil && *r.Protocol != *g.protocol && !g.isFromBeforeAdoption(mb, *r.Protocol):
		return nil, inconsistentGroupProtocol
	}
	return mb, none
}

// assign stores the leader's assignments and replies to the parked requests. Members without an assignment get an empty
// one.
func (g *Group) assign(s *Step, assignments []kmsg.SyncGroupRequestGroupAssignment) {
	for _, mb := range g.sorted {
		g.setAssignment(mb, nil)
	}
	code := none
	if !g.mayAssign(s, assignments) {
		code = coordinatorNotAvailable
	}
	for _, a := range assignments {
		if mb := g.members[a.MemberID]; mb != nil {
			g.setAssignment(mb, a.MemberAssignment)
		}
	}
	if g.exceedsBatch(s) {
		code = unknownServerError
	}
	if code != none {
		for _, mb := range g.sorted {
			g.replyToSync(s, mb, SyncError(code))
		}
		g.transitionTo(stable, s.Now)
		g.LoseAssignments(s)
		return
	}
	for _, mb := range g.sorted {
		mb.assignment = bytes.Clone(mb.assignment) // the assignment still points into the request's memory
	}
	s.Out.Record(g.record()) // the record's time is the end of the join phase, as in Kafka
	for _, mb := range g.sorted {
		g.replyToSync(s, mb, g.assigned(mb))
	}
	g.transitionTo(stable, s.Now)
	g.endRebalance(s)
	s.CheckExpiry = true
}

// exceedsBatch reports whether the metadata and assignments alone are larger than a batch may be. Then the group's
// record is not even created, which saves memory.
func (g *Group) exceedsBatch(s *Step) bool {
	size := 0
	for _, mb := range g.sorted {
		size += len(mb.metadata(g.protocol)) + len(mb.assignment)
	}
	return size > s.Config.maxBatch()
}

// LoseAssignments starts another rebalance, because the assignments are too large to be written or kept.
func (g *Group) LoseAssignments(s *Step) {
	for _, mb := range g.sorted {
		g.setAssignment(mb, nil)
	}
	g.latest.Ended = time.Time{} // the members did not get their assignments
	g.rebalance(s, AssignmentsTooLarge, g.leader, nil)
}

// removeUnsynced removes the members that have not fetched their assignments in time.
func (g *Group) removeUnsynced(s *Step) {
	if g.unsynced == 0 || g.state != completingRebalance && g.state != stable {
		return
	}
	var late *member
	for i := len(g.sorted) - 1; i >= 0; i-- {
		if mb := g.sorted[i]; mb.unsynced {
			late = mb
			s.TimedOut++
			g.remove(s, mb, SyncTimeout.Predicate(nil))
		}
	}
	g.rebalance(s, SyncTimeout, late, nil)
}

func (g *Group) synced(s *Step, mb *member) {
	if mb.unsynced {
		mb.unsynced = false
		g.unsynced--
	}
	if g.unsynced == 0 {
		s.Timers.cancel(&g.sync)
	}
}

func (g *Group) stopWaitingForSyncs(s *Step) {
	for _, mb := range g.sorted {
		mb.unsynced = false
	}
	g.unsynced = 0
	s.Timers.cancel(&g.sync)
}

func (g *Group) assigned(mb *member) *kmsg.SyncGroupResponse {
	resp := kmsg.NewPtrSyncGroupResponse()
	protocolType := g.protocolType
	resp.ProtocolType, resp.Protocol, resp.MemberAssignment = &protocolType, g.protocol, mb.assignment
	return resp
}

// SyncError returns a response with an error code.
func SyncError(code int16) *kmsg.SyncGroupResponse {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ErrorCode = code
	return resp
}

// replyToSync replies to a member's parked SyncGroup requests. The member's session may have ended while it waited, so
// a new session starts.
func (g *Group) replyToSync(s *Step, mb *member, resp *kmsg.SyncGroupResponse) {
	if len(mb.syncs) == 0 {
		return
	}
	for i, tok := range mb.syncs {
		if i > 0 { // two receivers must not share a response
			again := *resp
			resp = &again
		}
		s.Out.Reply(tok, resp)
	}
	mb.syncs = nil
	g.renewSession(s, mb)
}
