package groups

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
)

// syncGroup handles SyncGroup requests. Since version 5, they must name the group's protocol (KIP-559). Earlier
// requests have no protocol, so the group cannot check it.
func syncGroup(k *call.Call, req *kmsg.SyncGroupRequest) error {
	if k.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil) {
		resp := kmsg.NewPtrSyncGroupResponse()
		resp.ErrorCode = kerr.InconsistentGroupProtocol.Code
		k.CountError(resp.ErrorCode)
		k.CompleteWith(resp)
		return nil
	}
	if k.PassThrough(call.OfGroup(req.Group, req.MemberID), req, syncGroupResponse) || !k.Authorize(access.GroupRead, req.Group, syncGroupResponse) {
		return nil
	}
	k.Ask(group.Sync{SyncGroupRequest: req}, syncGroupResponse)
	return nil
}

func syncGroupResponse(k *call.Call, resp group.Response, err error) kmsg.Response {
	var out *kmsg.SyncGroupResponse
	if err != nil {
		out = kmsg.NewPtrSyncGroupResponse()
		out.ErrorCode = call.Code(err)
	} else {
		out = resp.(*kmsg.SyncGroupResponse)
	}
	k.CountError(out.ErrorCode)
	return out
}
