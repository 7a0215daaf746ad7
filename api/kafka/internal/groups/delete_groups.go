package groups

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// deleteGroups handles DeleteGroups requests. A group that is named twice is deleted once.
func deleteGroups(k *call.Call, req *kmsg.DeleteGroupsRequest) error {
	seen := make(map[string]bool, len(req.Groups))
	groups := slices.DeleteFunc(req.Groups, func(id string) bool {
		again := seen[id]
		seen[id] = true
		return again
	})
	passed := call.PassBatch(k, entity.Group, groups, func(ids []string) ([]kmsg.DeleteGroupsResponseGroup, error) {
		return forwardDeletion(k, ids)
	}, func(g *kmsg.DeleteGroupsResponseGroup) string { return g.Group })
	forgetDeleted(k, passed)
	var by audit.Caller
	if len(passed) < len(groups) {
		var err error
		if by, err = k.Conn.Caller(); err != nil {
			return err
		}
	}
	deletion := func(id string) group.Request { return group.Delete{Group: id, By: k.Conn.Sender().Actor} }
	askGroups(k, groups, passed, access.GroupDelete, deletion, func(k *call.Call, _ group.Response, err error) kmsg.Response {
		results := make([]kmsg.DeleteGroupsResponseGroup, len(groups))
		for i, id := range groups {
			if g, ok := passed[id].Resp.(*kmsg.DeleteGroupsResponseGroup); ok {
				results[i] = *g
				continue
			}
			if p := k.PartOr(i, err); p.Err != nil {
				results[i].Group, results[i].ErrorCode = id, call.Code(p.Err)
			} else {
				deleted := p.Resp.(group.GroupDeleted)
				results[i] = *deleted.DeleteGroupsResponseGroup
				audit.Deletion(k.Server.Log, by, deleted)
			}
			k.CountError(results[i].ErrorCode)
		}
		allowed, denied := splitDenied(results, func(g *kmsg.DeleteGroupsResponseGroup) int16 { return g.ErrorCode })
		return &kmsg.DeleteGroupsResponse{Groups: append(allowed, denied...)}
	})
	return nil
}

// forwardDeletion deletes groups at the broker, and records in their history which client has deleted them.
func forwardDeletion(k *call.Call, ids []string) (results []kmsg.DeleteGroupsResponseGroup, _ error) {
	questions := make([]call.Question, len(ids))
	for i, id := range ids {
		questions[i] = k.Announce(id, "", 0)
	}
	k.Conn.Owners(questions)
	resp, err := k.Forward(&kmsg.DeleteGroupsRequest{Groups: ids})
	isDeleted := map[string]bool{}
	if err == nil {
		results = resp.(*kmsg.DeleteGroupsResponse).Groups
	}
	for _, g := range results {
		isDeleted[g.Group] = g.ErrorCode == 0
	}
	for i, q := range questions {
		questions[i].Passage = q.Passage.Answered(isDeleted[q.ID])
	}
	k.Conn.Owners(questions)
	return results, err
}

// forgetDeleted rechecks the owner of each group that the broker has deleted, so that kcoord treats the group's id as new again.
func forgetDeleted(k *call.Call, passed map[string]call.Part) {
	var names []entity.Name
	for id, p := range passed {
		if g, ok := p.Resp.(*kmsg.DeleteGroupsResponseGroup); ok && g.ErrorCode == 0 {
			names = append(names, entity.Name{Kind: entity.Group, ID: id})
		}
	}
	k.Recheck(names...)
}
