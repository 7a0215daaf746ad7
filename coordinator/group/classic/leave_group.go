package classic

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
)

// Leave removes members (KIP-345). The response has one entry for each.
func (g *Group) Leave(s *Step, r *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	if r.Group == "" || state.TooLong(r.Group) {
		return LeaveError(invalidGroupID)
	}
	resp := LeaveError(none)
	var left *member // the first member that has left
	var reason *string
	resp.Members = make([]kmsg.LeaveGroupResponseMember, len(r.Members))
	for i, leaving := range r.Members {
		mb, code := (*member)(nil), unknownMemberID
		if g != nil {
			mb, code = g.leave(s, leaving.MemberID, leaving.InstanceID, leaving.Reason)
		}
		if left == nil && mb != nil {
			left, reason = mb, leaving.Reason
		}
		resp.Members[i] = kmsg.LeaveGroupResponseMember{MemberID: leaving.MemberID, InstanceID: leaving.InstanceID, ErrorCode: code}
	}
	if left == nil {
		return resp
	}
	switch g.state {
	case stable, completingRebalance:
		g.rebalance(s, MemberLeft, left, reason)
	case preparingRebalance:
		g.completeIfJoined(s)
	case empty: // a pending member left
		s.CheckExpiry = true
	}
	return resp
}

// leave removes one member and returns it. A request from an operator names a static member only by its instance id.
func (g *Group) leave(s *Step, id string, instance, reason *string) (*member, int16) {
	var mb *member
	switch {
	case id == "" && instance != nil:
		mb = g.statics[*instance]
	case id != "" && g.pending[id] != nil:
		mb = g.pending[id]
		g.removePending(s, id)
		return mb, none
	case id != "":
		var code int16
		if mb, code = g.check(id, instance); code != none {
			return nil, code
		}
	}
	if mb == nil {
		return nil, unknownMemberID
	}
	// If the client is still running, it joins again as a new member.
	g.replyToJoin(s, mb, JoinError(unknownMemberID, ""))
	g.replyToSync(s, mb, SyncError(unknownMemberID))
	g.remove(s, mb, MemberLeft.Predicate(reason))
	return mb, none
}

// LeaveError returns a response with an error code.
func LeaveError(code int16) *kmsg.LeaveGroupResponse {
	resp := kmsg.NewPtrLeaveGroupResponse()
	resp.ErrorCode = code
	return resp
}
