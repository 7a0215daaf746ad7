package groups

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
)

// consumerGroupDescribe handles ConsumerGroupDescribe requests. Differences between versions:
//
//	1   the type of each member (KIP-1099)
func consumerGroupDescribe(k *call.Call, req *kmsg.ConsumerGroupDescribeRequest) error {
	var allowed []string
	refused, refusal := req.Groups, error(kerr.UnsupportedVersion)
	if k.Server.HasConsumerGroups() {
		allowed, refused = k.SplitDenied(access.GroupDescribe, req.Groups)
		refusal = access.GroupDescribe.Denial()
	}
	requests := make([]group.Request, len(allowed))
	for i, id := range allowed {
		requests[i] = group.ConsumerDescribe{Group: id}
	}
	k.AskAll(requests, func(k *call.Call, _ group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrConsumerGroupDescribeResponse()
		for i, id := range slices.Concat(refused, allowed) {
			p := call.Part{Err: refusal}
			if i >= len(refused) {
				p = k.PartOr(i-len(refused), err)
			}
			out.Groups = append(out.Groups, describedConsumerGroup(id, p, req.IncludeAuthorizedOperations))
			k.CountError(out.Groups[i].ErrorCode)
		}
		return out
	})
	call.FilterResponse(k, func(resp *kmsg.ConsumerGroupDescribeResponse) {
		hideGroupsWithDeniedTopics(k, resp.Groups)
		if req.IncludeAuthorizedOperations {
			removeDeniedOperations(k, resp.Groups, func(g *kmsg.ConsumerGroupDescribeResponseGroup) (string, int16, *int32) {
				return g.Group, g.ErrorCode, &g.AuthorizedOperations
			})
		}
	})
	return nil
}

func describedConsumerGroup(id string, p call.Part, include bool) kmsg.ConsumerGroupDescribeResponseGroup {
	g := kmsg.NewConsumerGroupDescribeResponseGroup()
	if p.Err != nil {
		g.ErrorCode, g.ErrorMessage = consumerError(p.Err)
	} else {
		g = *p.Resp.(*kmsg.ConsumerGroupDescribeResponseGroup)
	}
	g.Group, g.AuthorizedOperations = id, notRequested
	if include && g.ErrorCode == 0 {
		g.AuthorizedOperations = groupOperations
	}
	return g
}

// hideGroupsWithDeniedTopics replaces a group by an error if the client may not describe one of its assigned topics.
func hideGroupsWithDeniedTopics(k *call.Call, groups []kmsg.ConsumerGroupDescribeResponseGroup) {
	topics := make([][]string, len(groups))
	for i := range groups {
		topics[i] = assignedTopics(&groups[i])
	}
	denied := k.Denied(access.TopicDescribe, slices.Concat(topics...)...)
	for i := range groups {
		if slices.ContainsFunc(topics[i], func(name string) bool { return denied[name] }) {
			groups[i] = describedConsumerGroup(groups[i].Group, call.Part{Err: access.TopicDescribe.Denial()}, false)
			groups[i].ErrorMessage = new("The group has described topic(s) that the client is not authorized to describe.")
			k.CountError(groups[i].ErrorCode)
		}
	}
}

// assignedTopics returns the topics in the current and the target assignments of a group.
func assignedTopics(g *kmsg.ConsumerGroupDescribeResponseGroup) (names []string) {
	for i := range g.Members {
		for _, t := range slices.Concat(g.Members[i].Assignment.TopicPartitions, g.Members[i].TargetAssignment.TopicPartitions) {
			names = append(names, t.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
