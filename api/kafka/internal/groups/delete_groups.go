package groups

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
)

// deleteGroups handles DeleteGroups requests. A group that is named twice is deleted once.
func deleteGroups(k *call.Call, req *kmsg.DeleteGroupsRequest) error {
	seen := make(map[string]bool, len(req.Groups))
	groups := slices.DeleteFunc(req.Groups, func(id string) bool {
		again := seen[id]
		seen[id] = true
		return again
	})
	groups, denied := k.SplitDenied(access.GroupDelete, groups)
	reqs := make([]group.Request, len(groups))
	for i, id := range groups {
		reqs[i] = group.Delete{Group: id}
	}
	by, err := k.Conn.Caller()
	if err != nil {
		return err
	}
	k.AskAll(reqs, func(k *call.Call, _ group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrDeleteGroupsResponse()
		for i, id := range groups {
			g := kmsg.NewDeleteGroupsResponseGroup()
			if p := k.PartOr(i, err); p.Err != nil {
				g.Group, g.ErrorCode = id, call.Code(p.Err)
			} else {
				deleted := p.Resp.(group.GroupDeleted)
				g = *deleted.DeleteGroupsResponseGroup
				audit.Deletion(k.Server.Log, by, deleted)
			}
			k.CountError(g.ErrorCode)
			out.Groups = append(out.Groups, g)
		}
		for _, id := range denied {
			k.CountError(kerr.GroupAuthorizationFailed.Code)
			out.Groups = append(out.Groups, kmsg.DeleteGroupsResponseGroup{Group: id, ErrorCode: kerr.GroupAuthorizationFailed.Code})
		}
		return out
	})
	return nil
}
