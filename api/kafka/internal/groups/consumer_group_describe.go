package groups

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// consumerGroupDescribe handles ConsumerGroupDescribe requests. Differences between versions:
//
//	1   the type of each member (KIP-1099)
func consumerGroupDescribe(k *call.Call, req *kmsg.ConsumerGroupDescribeRequest) error {
	id := func(g *kmsg.ConsumerGroupDescribeResponseGroup) string { return g.Group }
	passed := call.PassBatch(k, entity.Group, req.Groups, func(ids []string) ([]kmsg.ConsumerGroupDescribeResponseGroup, error) {
		resp, err := k.Forward(&kmsg.ConsumerGroupDescribeRequest{Groups: ids, IncludeAuthorizedOperations: req.IncludeAuthorizedOperations})
		if err != nil {
			return nil, err
		}
		return resp.(*kmsg.ConsumerGroupDescribeResponse).Groups, nil
	}, id)
	if !k.Server.HasConsumerGroups() {
		passed = refuseOthers(req.Groups, passed)
	}
	describe := func(id string) group.Request { return group.ConsumerDescribe{Group: id} }
	askGroups(k, req.Groups, passed, access.GroupDescribe, describe, func(k *call.Call, _ group.Response, err error) kmsg.Response {
		groups := make([]kmsg.ConsumerGroupDescribeResponseGroup, len(req.Groups))
		for i, id := range req.Groups {
			if g, ok := passed[id].Resp.(*kmsg.ConsumerGroupDescribeResponseGroup); ok {
				groups[i] = *g
				continue
			}
			groups[i] = describedConsumerGroup(id, k.PartOr(i, err), req.IncludeAuthorizedOperations)
			k.CountError(groups[i].ErrorCode)
		}
		allowed, denied := splitDenied(groups, func(g *kmsg.ConsumerGroupDescribeResponseGroup) int16 { return g.ErrorCode })
		return &kmsg.ConsumerGroupDescribeResponse{Groups: slices.Insert(allowed, 0, denied...)}
	})
	call.FilterResponse(k, func(resp *kmsg.ConsumerGroupDescribeResponse) {
		own := ownGroups(resp.Groups, passed, id)
		hideGroupsWithDeniedTopics(k, own)
		if req.IncludeAuthorizedOperations {
			removeDeniedOperations(k, own, func(g *kmsg.ConsumerGroupDescribeResponseGroup) (string, int16, *int32) {
				return g.Group, g.ErrorCode, &g.AuthorizedOperations
			})
		}
	})
	return nil
}

// refuseOthers returns a result for each group in ids. The groups in passed keep the result of forwarding them to the broker. The
// others get UNSUPPORTED_VERSION.
func refuseOthers(ids []string, passed map[string]call.Part) map[string]call.Part {
	parts := make(map[string]call.Part, len(ids))
	for _, id := range ids {
		parts[id] = call.Part{Err: kerr.UnsupportedVersion}
	}
	maps.Copy(parts, passed)
	return parts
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
func hideGroupsWithDeniedTopics(k *call.Call, groups []*kmsg.ConsumerGroupDescribeResponseGroup) {
	topics := make([][]string, len(groups))
	for i := range groups {
		topics[i] = assignedTopics(groups[i])
	}
	denied := k.Denied(access.TopicDescribe, slices.Concat(topics...)...)
	for i := range groups {
		if slices.ContainsFunc(topics[i], func(name string) bool { return denied[name] }) {
			*groups[i] = describedConsumerGroup(groups[i].Group, call.Part{Err: access.TopicDescribe.Denial()}, false)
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
