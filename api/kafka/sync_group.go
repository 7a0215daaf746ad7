package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
)

// syncGroup handles SyncGroup requests. Since version 5, they must name the group's protocol (KIP-559). Earlier
// requests have no protocol, so the group cannot check it.
func (k *call) syncGroup(body []byte) error {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	if k.version >= 5 && (req.ProtocolType == nil || req.Protocol == nil) {
		resp := kmsg.NewPtrSyncGroupResponse()
		resp.ErrorCode = codeInconsistentProtocol
		k.countError(resp.ErrorCode)
		k.completeWith(resp)
		return nil
	}
	if !k.authorize(access.GroupRead, req.Group, syncGroupResponse) {
		return nil
	}
	k.ask(group.Sync{SyncGroupRequest: req}, syncGroupResponse)
	return nil
}

func syncGroupResponse(k *call, resp group.Response, err error) kmsg.Response {
	var out *kmsg.SyncGroupResponse
	if err != nil {
		out = kmsg.NewPtrSyncGroupResponse()
		out.ErrorCode = code(err)
	} else {
		out = resp.(*kmsg.SyncGroupResponse)
	}
	k.countError(out.ErrorCode)
	return out
}
