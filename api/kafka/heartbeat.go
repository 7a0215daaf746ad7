package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
)

// heartbeat handles Heartbeat requests.
func (k *call) heartbeat(body []byte) error {
	d := wire.NewDecoder(body, k.version >= k.api.flexible)
	req, c := &k.heartbeatRequest, k.c
	c.group = wire.Intern(c.group, d.RequiredString())
	generation := d.Int32()
	c.member = wire.Intern(c.member, d.RequiredString())
	c.instance = stringSince(k.version, 3, c.instance, &d)
	d.SkipTags()
	if d.Malformed {
		return wire.ErrMalformed
	}
	req.Version, req.Group, req.Generation, req.MemberID, req.InstanceID = k.version, c.group, generation, c.member, c.instance
	if !k.authorize(access.GroupRead, req.Group, heartbeatResponse) {
		return nil
	}
	k.ask(group.Heartbeat{HeartbeatRequest: req}, heartbeatResponse)
	return nil
}

// heartbeatResponse reports no error while the shard is loading, as Kafka does. Otherwise the member would leave the
// group.
func heartbeatResponse(k *call, resp group.Response, err error) kmsg.Response {
	var out *kmsg.HeartbeatResponse
	if err != nil {
		out = kmsg.NewPtrHeartbeatResponse()
		if out.ErrorCode = code(err); out.ErrorCode == codeLoading {
			out.ErrorCode = 0
		}
	} else {
		out = resp.(*kmsg.HeartbeatResponse)
	}
	k.countError(out.ErrorCode)
	return out
}
