package groups

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/regexes"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/upgrade"
)

// consumerGroupHeartbeat handles ConsumerGroupHeartbeat requests. Differences between versions:
//
//	1   regular expressions; the member chooses its own id (KIP-1082)
func consumerGroupHeartbeat(k *call.Call, body []byte) error {
	m := &k.Consumer
	req := &m.Request
	if err := decodeConsumerHeartbeat(k, body); err != nil {
		return err
	}
	k.Respond = consumerHeartbeatResponse
	if p, isPassed := k.Pass(call.OfGroup(req.Group, req.MemberID), func() (kmsg.Response, error) { return forwardConsumerHeartbeat(k) }); isPassed {
		if p.Err == nil {
			k.Respond = nil
		}
		k.Complete(p.Resp, p.Err)
		return nil
	}
	switch {
	// While the feature group.version is off, an authorized request still goes to the coordinator. The coordinator refuses the
	// member, and reports the group to the operator.
	case k.Server.OnlyClassicGroups, !k.Server.HasConsumerGroups() && !k.May(access.GroupRead, req.Group):
		k.Complete(nil, kerr.UnsupportedVersion)
	case !k.May(access.GroupRead, req.Group):
		k.Complete(nil, access.GroupRead.Denial())
	case len(k.Denied(access.TopicDescribe, req.SubscribedTopicNames...)) > 0:
		k.Complete(nil, access.TopicDescribe.Denial())
	case req.MemberEpoch == 0 && !k.Server.Topics.HasIDs():
		k.Complete(nil, errNoTopicIDs)
	default:
		beat := group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: req, Client: k.Conn.GroupClient(), Reply: &m.Reply}
		if req.MemberEpoch >= 0 && req.Group != "" && !k.Conn.IsFollower() {
			k.Server.Topics.UpdateCatalog(k.Conn.Context(), req.SubscribedTopicNames)
			var isOwn bool
			if m.Settings, isOwn = k.Server.GroupSettings.Get(k.Conn.Context(), req.Group, k.Began, req.MemberEpoch == 0); isOwn {
				beat.Settings = &m.Settings
			}
		}
		m.Groups = k.Conn.Groups()
		m.Groups.Group(beat, k.Complete)
	}
	return nil
}

// forwardConsumerHeartbeat forwards a heartbeat to the broker. It refuses a heartbeat with a regular expression if the broker's
// version of the request has no field for it.
func forwardConsumerHeartbeat(k *call.Call) (kmsg.Response, error) {
	req := &k.Consumer.Request
	if regex := req.SubscribedTopicRegex; regex != nil && *regex != "" && k.BrokerVersion() < 1 {
		return nil, kerr.UnsupportedVersion
	}
	resp, err := k.Forward(req)
	if err != nil || req.MemberEpoch <= 0 || !isOfOtherType(resp.(*kmsg.ConsumerGroupHeartbeatResponse)) {
		return resp, err
	}
	// The broker says that the group is not a consumer group. This can happen after kcoord was lost, if classic members of the
	// same group have already joined it at the broker. The broker's error would be fatal for the client, so answer
	// UNKNOWN_MEMBER_ID, which makes the member rejoin.
	return &kmsg.ConsumerGroupHeartbeatResponse{Version: k.Version, ErrorCode: kerr.UnknownMemberID.Code}, nil
}

func isOfOtherType(r *kmsg.ConsumerGroupHeartbeatResponse) bool {
	return r.ErrorCode == kerr.GroupIDNotFound.Code && r.ErrorMessage != nil && strings.HasSuffix(*r.ErrorMessage, " is not a consumer group.")
}

var errNoTopicIDs = errors.New("consumer groups need topic ids, which Kafka 2.8 introduced: upgrade the brokers, or set group.protocol=classic")

// decodeConsumerHeartbeat reads the request into k.Consumer. It allocates nothing for a steady heartbeat, in which the
// member repeats its ids and leaves out the other fields.
func decodeConsumerHeartbeat(k *call.Call, body []byte) error {
	d := wire.NewDecoder(body, true)
	req, recent := &k.Consumer.Request, k.Conn.Recent()
	recent.Group = wire.Intern(recent.Group, d.RequiredString())
	recent.Member = wire.Intern(recent.Member, d.RequiredString())
	req.MemberEpoch = d.Int32()
	recent.ReadInstance(&d, true)
	req.Version, req.Group, req.MemberID, req.InstanceID = k.Version, recent.Group, recent.Member, recent.Instance
	req.RackID = wire.InternPtr(nil, d.NullableString())
	req.RebalanceTimeoutMillis = d.Int32()
	if n, null := d.NullableArrayLen(1); !null {
		req.SubscribedTopicNames = make([]string, n)
		for i := range n {
			req.SubscribedTopicNames[i] = string(d.RequiredString())
		}
	}
	if k.Version >= 1 {
		req.SubscribedTopicRegex = wire.InternPtr(nil, d.NullableString())
	}
	req.ServerAssignor = wire.InternPtr(nil, d.NullableString())
	const minTopicSize, partitionSize = 18, 4
	if n, null := d.NullableArrayLen(minTopicSize); !null {
		req.Topics = make([]kmsg.ConsumerGroupHeartbeatRequestTopic, n)
		for i := range req.Topics {
			t := &req.Topics[i]
			copy(t.TopicID[:], d.Next(len(t.TopicID)))
			t.Partitions = make([]int32, d.ArrayLen(partitionSize))
			for j := range t.Partitions {
				t.Partitions[j] = d.Int32()
			}
			d.SkipTags()
		}
	}
	d.SkipTags()
	if d.Malformed {
		return wire.ErrMalformed
	}
	return nil
}

func consumerHeartbeatResponse(k *call.Call, resp group.Response, err error) kmsg.Response {
	if err != nil {
		out := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		out.ErrorCode, out.ErrorMessage = consumerError(err)
		k.CountError(out.ErrorCode)
		return out
	}
	reply := resp.(*group.ConsumerReply)
	if len(reply.Resolve) > 0 {
		resolveRegexes(k, reply.Resolve)
	}
	k.CountError(reply.ErrorCode)
	return &reply.ConsumerGroupHeartbeatResponse
}

// consumerError returns the code and the message of the response to a heartbeat that has failed with err.
func consumerError(err error) (code int16, message *string) {
	switch {
	case errors.Is(err, kerr.UnsupportedVersion):
		return kerr.UnsupportedVersion.Code, nil
	case errors.Is(err, upgrade.ErrNoConsumerGroups), errors.Is(err, errNoTopicIDs):
		return kerr.UnsupportedVersion.Code, new(err.Error())
	}
	return call.Code(err), nil
}

// resolveRegexes resolves a group's regular expressions with the rights of the member that has sent the heartbeat.
func resolveRegexes(k *call.Call, patterns []string) {
	conn, m := k.Conn, &k.Consumer
	job := regexes.Job{Group: m.Request.Group, Patterns: patterns, IsNew: m.Request.SubscribedTopicRegex != nil, Send: m.Groups.Group}
	if conn.Authorizes() {
		job.Denied = func(names []string) (map[string]bool, error) {
			return conn.DeniedBetweenRequests(access.TopicDescribe, names)
		}
	}
	k.Server.Regexes.Start(job)
}
