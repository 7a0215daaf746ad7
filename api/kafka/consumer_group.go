package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
)

// kcoord has no consumer groups of KIP-848. The handlers in this file check the same rights as Kafka, and then report
// that the group does not exist.

// consumerGroupHeartbeat handles ConsumerGroupHeartbeat requests.
func (k *call) consumerGroupHeartbeat(body []byte) error {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	k.respond = func(k *call, resp group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		if err == nil && req.MemberEpoch == 0 { // the member wants to join
			out.ErrorCode, out.ErrorMessage = codeUnsupportedVersion, new("kcoord has only classic groups: set group.protocol=classic.")
		} else {
			out.ErrorCode, out.ErrorMessage = noConsumerGroup("Consumer group", req.Group, part{resp, err})
		}
		k.countError(out.ErrorCode)
		return out
	}
	switch {
	case !k.may(access.GroupRead, req.Group):
		k.complete(nil, access.GroupRead.Denial())
	case len(k.denied(access.TopicDescribe, req.SubscribedTopicNames...)) > 0:
		k.complete(nil, access.TopicDescribe.Denial())
	default:
		k.ask(group.Describe{Group: req.Group}, k.respond)
	}
	return nil
}

// consumerGroupDescribe handles ConsumerGroupDescribe requests.
func (k *call) consumerGroupDescribe(body []byte) error {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	allowed, denied := k.splitDenied(access.GroupDescribe, req.Groups)
	k.askAll(describeRequests(allowed), func(k *call, _ group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrConsumerGroupDescribeResponse()
		for i, id := range slices.Concat(denied, allowed) {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = id, codeGroupAuthorizationFailed
			if i >= len(denied) {
				g.ErrorCode, g.ErrorMessage = noConsumerGroup("Group", id, k.partOr(i-len(denied), err))
			}
			k.countError(g.ErrorCode)
			out.Groups = append(out.Groups, g)
		}
		return out
	})
	return nil
}

// noConsumerGroup turns the reply to group.Describe into an error. Kafka's message for a missing group starts with noun.
func noConsumerGroup(noun, id string, p part) (errorCode int16, message *string) {
	if p.err != nil {
		return code(p.err), nil
	}
	switch errorCode = p.resp.(*kmsg.DescribeGroupsResponseGroup).ErrorCode; errorCode {
	case 0:
		return codeGroupNotFound, new("Group " + id + " is not a consumer group.")
	case codeGroupNotFound:
		return codeGroupNotFound, new(noun + " " + id + " not found.")
	}
	return errorCode, nil
}
