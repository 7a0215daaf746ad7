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
	allowed, denied := k.SplitDenied(access.GroupDescribe, req.Groups)
	include := k.Version >= 3 && req.IncludeAuthorizedOperations
	k.AskAll(describeRequests(allowed), func(k *call.Call, _ group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrDescribeGroupsResponse()
		out.Groups = make([]kmsg.DescribeGroupsResponseGroup, 0, len(req.Groups))
		for i, id := range slices.Concat(denied, allowed) {
			p := call.Part{Err: access.GroupDescribe.Denial()}
			if i >= len(denied) {
				p = k.PartOr(i-len(denied), err)
			}
			out.Groups = append(out.Groups, describedGroupResponse(k.Version, id, p, include))
			k.CountError(out.Groups[i].ErrorCode)
		}
		return out
	})
	if include {
		call.FilterResponse(k, func(resp *kmsg.DescribeGroupsResponse) {
			removeDeniedOperations(k, resp.Groups, func(g *kmsg.DescribeGroupsResponseGroup) (string, int16, *int32) {
				return g.Group, g.ErrorCode, &g.AuthorizedOperations
			})
		})
	}
	return nil
}

func describeRequests(groups []string) []group.Request {
	reqs := make([]group.Request, len(groups))
	for i, id := range groups {
		reqs[i] = group.Describe{Group: id}
	}
	return reqs
}

// optionalOperations are the groupOperations that a client can lack although it may describe the group.
var optionalOperations = map[kmsg.ACLOperation]access.Right{
	kmsg.ACLOperationRead:            access.GroupRead,
	kmsg.ACLOperationDelete:          access.GroupDelete,
	kmsg.ACLOperationDescribeConfigs: access.GroupDescribeConfigs,
	kmsg.ACLOperationAlterConfigs:    access.GroupAlterConfigs,
}

// removeDeniedOperations takes the operations from the broker's own description of the groups. It needs test requests
// only for the groups that the broker does not describe.
func removeDeniedOperations[G any](k *call.Call, groups []G, fields func(*G) (id string, errorCode int16, operations *int32)) {
	var described []string
	for i := range groups {
		if id, errorCode, _ := fields(&groups[i]); errorCode == 0 {
			described = append(described, id)
		}
	}
	known := k.Conn.GroupOperations(described)
	for i := range groups {
		if id, errorCode, operations := fields(&groups[i]); errorCode == 0 {
			*operations = cmp.Or(known[id], *operations)
		}
	}
	described = slices.DeleteFunc(described, func(id string) bool { return known[id] != 0 })
	for operation, right := range optionalOperations {
		denied := k.Denied(right, described...)
		for i := range groups {
			if id, _, operations := fields(&groups[i]); denied[id] {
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
			g.ErrorMessage = kmsg.StringPtr("Group " + id + " not found.")
		}
	}
	g.AuthorizedOperations = notRequested
	if include && g.ErrorCode == 0 {
		g.AuthorizedOperations = groupOperations
	}
	return g
}
