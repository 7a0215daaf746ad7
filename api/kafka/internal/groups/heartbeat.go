package groups

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
)

// heartbeat handles Heartbeat requests.
func heartbeat(k *call.Call, body []byte) error {
	d := wire.NewDecoder(body, k.Version >= k.API.Flexible)
	req, recent := &k.Heartbeat, k.Conn.Recent()
	recent.Group = wire.Intern(recent.Group, d.RequiredString())
	generation := d.Int32()
	recent.Member = wire.Intern(recent.Member, d.RequiredString())
	recent.ReadInstance(&d, k.Version >= 3)
	d.SkipTags()
	if d.Malformed {
		return wire.ErrMalformed
	}
	req.Version, req.Group, req.Generation, req.MemberID, req.InstanceID = k.Version, recent.Group, generation, recent.Member, recent.Instance
	if k.PassThrough(call.OfGroup(req.Group, req.MemberID), req, heartbeatResponse) || !k.Authorize(access.GroupRead, req.Group, heartbeatResponse) {
		return nil
	}
	k.Ask(group.Heartbeat{HeartbeatRequest: req}, heartbeatResponse)
	return nil
}

// heartbeatResponse reports no error while the shard is loading, as Kafka does. Otherwise the member would leave the
// group.
func heartbeatResponse(k *call.Call, resp group.Response, err error) kmsg.Response {
	var out *kmsg.HeartbeatResponse
	if err != nil {
		out = kmsg.NewPtrHeartbeatResponse()
		if out.ErrorCode = call.Code(err); out.ErrorCode == kerr.CoordinatorLoadInProgress.Code {
			out.ErrorCode = 0
		}
	} else {
		out = resp.(*kmsg.HeartbeatResponse)
	}
	k.CountError(out.ErrorCode)
	return out
}
