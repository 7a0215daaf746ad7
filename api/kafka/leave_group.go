package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
)

// leaveGroup handles LeaveGroup requests. Before version 3 (KIP-345), a request has a single member, and the response
// has a single error code.
func (k *call) leaveGroup(body []byte) error {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	if k.version < 3 {
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID = req.MemberID
		req.Members = []kmsg.LeaveGroupRequestMember{m}
	}
	if !k.authorize(access.GroupRead, req.Group, leaveGroupResponse) {
		return nil
	}
	k.ask(group.Leave{LeaveGroupRequest: req}, leaveGroupResponse)
	return nil
}

func leaveGroupResponse(k *call, resp group.Response, err error) kmsg.Response {
	var out *kmsg.LeaveGroupResponse
	if err != nil {
		out = kmsg.NewPtrLeaveGroupResponse()
		out.ErrorCode = code(err)
	} else {
		out = resp.(*kmsg.LeaveGroupResponse)
	}
	k.countError(out.ErrorCode)
	for i := range out.Members {
		k.countError(out.Members[i].ErrorCode)
	}
	if k.version < 3 && out.ErrorCode == 0 && len(out.Members) > 0 {
		top := kmsg.NewPtrLeaveGroupResponse()
		top.ErrorCode = out.Members[0].ErrorCode
		return top
	}
	return out
}
