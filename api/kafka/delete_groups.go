package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
)

// deleteGroups handles DeleteGroups requests. A group that is named twice is deleted once.
func (k *call) deleteGroups(body []byte) error {
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	seen := make(map[string]bool, len(req.Groups))
	groups := slices.DeleteFunc(req.Groups, func(id string) bool {
		again := seen[id]
		seen[id] = true
		return again
	})
	groups, denied := k.splitDenied(access.GroupDelete, groups)
	reqs := make([]group.Request, len(groups))
	for i, id := range groups {
		reqs[i] = group.Delete{Group: id}
	}
	by, err := k.c.caller()
	if err != nil {
		return err
	}
	k.askAll(reqs, func(k *call, _ group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrDeleteGroupsResponse()
		for i, id := range groups {
			g := kmsg.NewDeleteGroupsResponseGroup()
			if p := k.partOr(i, err); p.err != nil {
				g.Group, g.ErrorCode = id, code(p.err)
			} else {
				deleted := p.resp.(group.GroupDeleted)
				g = *deleted.DeleteGroupsResponseGroup
				audit.Deletion(k.c.srv.o.Log, by, deleted)
			}
			k.countError(g.ErrorCode)
			out.Groups = append(out.Groups, g)
		}
		for _, id := range denied {
			k.countError(codeGroupAuthorizationFailed)
			out.Groups = append(out.Groups, kmsg.DeleteGroupsResponseGroup{Group: id, ErrorCode: codeGroupAuthorizationFailed})
		}
		return out
	})
	return nil
}
