package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
)

// joinGroup handles JoinGroup requests. Differences between versions:
//
//	0    no rebalance timeout: the session timeout counts instead
//	4    a new dynamic member first gets its id, and joins again with it (KIP-394)
//	5    instance ids
//	7    the protocol type, and null instead of "" for no protocol
//	9    tells a returning static leader to skip the assignment (KIP-814)
func (k *call) joinGroup(body []byte) error {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	if k.version == 0 {
		req.RebalanceTimeoutMillis = req.SessionTimeoutMillis
	}
	if !k.authorize(access.GroupRead, req.Group, joinGroupResponse) {
		return nil
	}
	k.ask(group.Join{
		Client:           group.Client{ID: k.c.clientID, Host: k.c.host},
		JoinGroupRequest: req,
		MemberIDRequired: k.version >= 4,
		SkipsAssignment:  k.version >= 9,
	}, joinGroupResponse)
	return nil
}

func joinGroupResponse(k *call, resp group.Response, err error) kmsg.Response {
	var out *kmsg.JoinGroupResponse
	if err != nil {
		out = kmsg.NewPtrJoinGroupResponse()
		out.ErrorCode, out.Generation = code(err), -1
	} else {
		out = resp.(*kmsg.JoinGroupResponse)
	}
	switch {
	case k.version < 7 && out.Protocol == nil:
		out.Protocol = kmsg.StringPtr("")
	case k.version >= 7 && out.Protocol != nil && *out.Protocol == "":
		out.Protocol = nil
	}
	k.countError(out.ErrorCode)
	return out
}
