package groups

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Values of the field AuthorizedOperations in a response. groupOperations stands for READ, DELETE, DESCRIBE,
// DESCRIBE_CONFIGS and ALTER_CONFIGS, as in a Kafka without ACLs.
const (
	groupOperations = 1<<3 | 1<<6 | 1<<8 | 1<<10 | 1<<11
	notRequested    = math.MinInt32
)

// describeGroups handles DescribeGroups requests. Differences between versions:
//
//	3   the authorized operations, if the request asks for them
//	6   GROUP_ID_NOT_FOUND for an unknown group (KIP-1043); before: state Dead without an error
func describeGroups(k *call.Call, req *kmsg.DescribeGroupsRequest) error {
	include := k.Version >= 3 && req.IncludeAuthorizedOperations
	passed := call.PassBatch(k, entity.Group, req.Groups,
		func(ids []string) ([]kmsg.DescribeGroupsResponseGroup, error) {
			return describeAtBroker(k, ids, include)
		},
		func(g *kmsg.DescribeGroupsResponseGroup) string { return g.Group })
	describe := func(id string) group.Request { return group.Describe{Group: id} }
	askGroups(k, req.Groups, passed, access.GroupDescribe, describe, func(k *call.Call, _ group.Response, err error) kmsg.Response {
		groups := make([]kmsg.DescribeGroupsResponseGroup, len(req.Groups))
		for i, id := range req.Groups {
			if g, ok := passed[id].Resp.(*kmsg.DescribeGroupsResponseGroup); ok {
				groups[i] = *g
				continue
			}
			groups[i] = describedGroupResponse(k.Version, id, k.PartOr(i, err), include)
			k.CountError(groups[i].ErrorCode)
		}
		allowed, denied := splitDenied(groups, func(g *kmsg.DescribeGroupsResponseGroup) int16 { return g.ErrorCode })
		return &kmsg.DescribeGroupsResponse{Groups: slices.Insert(allowed, 0, denied...)}
	})
	if include {
		call.FilterResponse(k, func(resp *kmsg.DescribeGroupsResponse) {
			removeDeniedOperations(k, ownGroups(resp.Groups, passed, func(g *kmsg.DescribeGroupsResponseGroup) string { return g.Group }),
				func(g *kmsg.DescribeGroupsResponseGroup) (string, int16, *int32) {
					return g.Group, g.ErrorCode, &g.AuthorizedOperations
				})
		})
	}
	return nil
}

// describeAtBroker asks the broker to describe groups. An older broker reports no error for an unknown group, so describeAtBroker
// adds the GROUP_ID_NOT_FOUND of version 6.
func describeAtBroker(k *call.Call, ids []string, include bool) ([]kmsg.DescribeGroupsResponseGroup, error) {
	resp, err := k.Forward(&kmsg.DescribeGroupsRequest{Groups: ids, IncludeAuthorizedOperations: include})
	if err != nil {
		return nil, err
	}
	groups := resp.(*kmsg.DescribeGroupsResponse).Groups
	for i := range groups {
		if g := &groups[i]; k.Version >= 6 && resp.GetVersion() < 6 && g.ErrorCode == 0 && g.State == "Dead" {
			g.ErrorCode = kerr.GroupIDNotFound.Code
			*g = describedGroupResponse(k.Version, g.Group, call.Part{Resp: g}, include)
		}
	}
	return groups, nil
}

// optionalOperations maps the operations on a group to the rights that they need. It omits DESCRIBE, because a client that gets a
// group's description has that right.
var optionalOperations = map[kmsg.ACLOperation]access.Right{
	kmsg.ACLOperationRead:            access.GroupRead,
	kmsg.ACLOperationDelete:          access.GroupDelete,
	kmsg.ACLOperationDescribeConfigs: access.GroupDescribeConfigs,
	kmsg.ACLOperationAlterConfigs:    access.GroupAlterConfigs,
}

// removeDeniedOperations reduces each group's authorized operations to those that the client may perform. If the broker describes
// a group too, removeDeniedOperations copies the operations from that description. For the other groups, it checks each right
// separately.
func removeDeniedOperations[G any](k *call.Call, groups []*G, fields func(*G) (id string, errorCode int16, operations *int32)) {
	var described []string
	for i := range groups {
		if id, errorCode, _ := fields(groups[i]); errorCode == 0 {
			described = append(described, id)
		}
	}
	known := k.Conn.GroupOperations(described)
	for i := range groups {
		if id, errorCode, operations := fields(groups[i]); errorCode == 0 {
			*operations = cmp.Or(known[id], *operations)
		}
	}
	described = slices.DeleteFunc(described, func(id string) bool { return known[id] != 0 })
	for operation, right := range optionalOperations {
		denied := k.Denied(right, described...)
		for i := range groups {
			if id, _, operations := fields(groups[i]); denied[id] {
				*operations &^= 1 << operation
			}
		}
	}
}

func describedGroupResponse(version int16, id string, p call.Part, include bool) kmsg.DescribeGroupsResponseGroup {
	g := kmsg.NewDescribeGroupsResponseGroup()
	if p.Err != nil {
		g.Group, g.ErrorCode = id, call.Code(p.Err)
		return g
	}
	g = *p.Resp.(*kmsg.DescribeGroupsResponseGroup)
	if g.ErrorCode == kerr.GroupIDNotFound.Code {
		if version < 6 {
			g.ErrorCode, g.ErrorMessage = 0, nil
		} else if g.ErrorMessage == nil {
			g.ErrorMessage = new("Group " + id + " not found.")
		}
	}
	g.AuthorizedOperations = notRequested
	if include && g.ErrorCode == 0 {
		g.AuthorizedOperations = groupOperations
	}
	return g
}
