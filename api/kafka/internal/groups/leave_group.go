package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
)

// leaveGroup handles LeaveGroup requests. Before version 3 (KIP-345), a request has a single member, and the response
// has a single error code.
func leaveGroup(k *call.Call, req *kmsg.LeaveGroupRequest) error {
	if k.Version < 3 {
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID = req.MemberID
		req.Members = []kmsg.LeaveGroupRequestMember{m}
	}
	if k.PassThrough(call.OfGroup(req.Group, ""), req, leaveGroupResponse) || !k.Authorize(access.GroupRead, req.Group, leaveGroupResponse) {
		return nil
	}
	k.Ask(group.Leave{LeaveGroupRequest: req}, leaveGroupResponse)
	return nil
}

func leaveGroupResponse(k *call.Call, resp group.Response, err error) kmsg.Response {
	var out *kmsg.LeaveGroupResponse
	if err != nil {
		out = kmsg.NewPtrLeaveGroupResponse()
		out.ErrorCode = call.Code(err)
	} else {
		out = resp.(*kmsg.LeaveGroupResponse)
	}
	k.CountError(out.ErrorCode)
	for i := range out.Members {
		k.CountError(out.Members[i].ErrorCode)
	}
	if k.Version < 3 && out.ErrorCode == 0 && len(out.Members) > 0 {
		top := kmsg.NewPtrLeaveGroupResponse()
		top.ErrorCode = out.Members[0].ErrorCode
		return top
	}
	return out
}
