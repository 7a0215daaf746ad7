package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
)

// joinGroup handles JoinGroup requests. Differences between versions:
//
//	0    no rebalance timeout: the session timeout counts instead
//	4    a new dynamic member first gets its id, and joins again with it (KIP-394)
//	5    instance ids
//	7    the protocol type, and null instead of "" for no protocol
//	9    tells a returning static leader to skip the assignment (KIP-814)
func joinGroup(k *call.Call, req *kmsg.JoinGroupRequest) error {
	if k.Version == 0 {
		req.RebalanceTimeoutMillis = req.SessionTimeoutMillis
	}
	if k.PassThrough(call.OfGroup(req.Group, req.MemberID), req, joinGroupResponse) || !k.Authorize(access.GroupRead, req.Group, joinGroupResponse) {
		return nil
	}
	k.Ask(group.Join{
		Client:           k.Conn.GroupClient(),
		JoinGroupRequest: req,
		MemberIDRequired: k.Version >= 4,
		SkipsAssignment:  k.Version >= 9,
	}, joinGroupResponse)
	return nil
}

func joinGroupResponse(k *call.Call, resp group.Response, err error) kmsg.Response {
	var out *kmsg.JoinGroupResponse
	if err != nil {
		out = kmsg.NewPtrJoinGroupResponse()
		out.ErrorCode, out.Generation = call.Code(err), -1
	} else {
		out = resp.(*kmsg.JoinGroupResponse)
	}
	switch {
	case k.Version < 7 && out.Protocol == nil:
		out.Protocol = new("")
	case k.Version >= 7 && out.Protocol != nil && *out.Protocol == "":
		out.Protocol = nil
	}
	k.CountError(out.ErrorCode)
	return out
}
