package groups

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
)

// kcoord has no consumer groups of KIP-848. The handlers in this file check the same rights as Kafka, and then report
// that the group does not exist.

// consumerGroupHeartbeat handles ConsumerGroupHeartbeat requests.
func consumerGroupHeartbeat(k *call.Call, req *kmsg.ConsumerGroupHeartbeatRequest) error {
	k.Respond = func(k *call.Call, resp group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		if err == nil && req.MemberEpoch == 0 { // the member wants to join
			out.ErrorCode, out.ErrorMessage = kerr.UnsupportedVersion.Code, new("kcoord has only classic groups: set group.protocol=classic.")
		} else {
			out.ErrorCode, out.ErrorMessage = noConsumerGroup("Consumer group", req.Group, call.Part{Resp: resp, Err: err})
		}
		k.CountError(out.ErrorCode)
		return out
	}
	switch {
	case !k.May(access.GroupRead, req.Group):
		k.Complete(nil, access.GroupRead.Denial())
	case len(k.Denied(access.TopicDescribe, req.SubscribedTopicNames...)) > 0:
		k.Complete(nil, access.TopicDescribe.Denial())
	default:
		k.Ask(group.Describe{Group: req.Group}, k.Respond)
	}
	return nil
}

// consumerGroupDescribe handles ConsumerGroupDescribe requests.
func consumerGroupDescribe(k *call.Call, req *kmsg.ConsumerGroupDescribeRequest) error {
	allowed, denied := k.SplitDenied(access.GroupDescribe, req.Groups)
	k.AskAll(describeRequests(allowed), func(k *call.Call, _ group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrConsumerGroupDescribeResponse()
		for i, id := range slices.Concat(denied, allowed) {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = id, kerr.GroupAuthorizationFailed.Code
			if i >= len(denied) {
				g.ErrorCode, g.ErrorMessage = noConsumerGroup("Group", id, k.PartOr(i-len(denied), err))
			}
			k.CountError(g.ErrorCode)
			out.Groups = append(out.Groups, g)
		}
		return out
	})
	return nil
}

// noConsumerGroup turns the reply to group.Describe into an error. Kafka's message for a missing group starts with noun.
func noConsumerGroup(noun, id string, p call.Part) (errorCode int16, message *string) {
	if p.Err != nil {
		return call.Code(p.Err), nil
	}
	switch errorCode = p.Resp.(*kmsg.DescribeGroupsResponseGroup).ErrorCode; errorCode {
	case 0:
		return kerr.GroupIDNotFound.Code, new("Group " + id + " is not a consumer group.")
	case kerr.GroupIDNotFound.Code:
		return kerr.GroupIDNotFound.Code, new(noun + " " + id + " not found.")
	}
	return errorCode, nil
}
