package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/api/admin/internal/extras/plans"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/model/history"
)

type groups struct {
	adminpb.UnimplementedGroupsServer
	coordinator Coordinator
	inspector   *inspect.Inspector
	planner     *plans.Planner
	lags        *lags.Service
	log         zerolog.Logger
	draining    <-chan struct{}
	watching    chan struct{} // has an element for each open WatchGroup stream
}

func (g *groups) each(ctx context.Context, req group.Request) ([]group.Response, error) {
	return inspect.Await(ctx, func(reply func([]group.Response, error)) { g.coordinator.EachGroup(req, reply) })
}

// DeleteGroup deletes a group. If the group has members, the error names them.
func (g *groups) DeleteGroup(ctx context.Context, req *adminpb.DeleteGroupRequest) (*adminpb.DeleteGroupResponse, error) {
	id, by := req.GetGroup(), authorOf(ctx, req.GetCommand())
	deleted, err := inspect.AskGroup[group.GroupDeleted](context.WithoutCancel(ctx), g.coordinator, group.Delete{Group: id, By: by})
	if inspect.IsAtBroker(err) && req.GetBroker() {
		return g.deleteAtBroker(ctx, id, by)
	}
	if err != nil {
		return nil, err
	}
	if deleted.NeedsCure {
		return nil, plans.NeedsCure(id)
	}
	if deleted.ErrorCode == kerr.NonEmptyGroup.Code {
		found, err := g.inspector.Group(ctx, id, false)
		if err != nil {
			return nil, err
		}
		return nil, planStatus(&plans.InUseError{Group: id, State: found.State, Members: found.Members})
	}
	audit.Deletion(g.log, auditCaller(ctx), deleted)
	if err := inspect.GroupStatus(deleted.ErrorCode, id); err != nil {
		return nil, err
	}
	return &adminpb.DeleteGroupResponse{MirrorProblem: errorText(g.inspector.AwaitMirror(ctx, id))}, nil
}

func (g *groups) deleteAtBroker(ctx context.Context, id string, by history.Actor) (*adminpb.DeleteGroupResponse, error) {
	changes, err := g.planner.DeleteAtBroker(ctx, id, by)
	if status.Code(err) == codes.Aborted {
		audit.Offsets(g.log, auditCaller(ctx), id, changes, "may have deleted the group at the broker")
	}
	if err != nil {
		return nil, planStatus(err)
	}
	audit.Deletion(g.log, auditCaller(ctx), group.GroupDeleted{DeleteGroupsResponseGroup: &kmsg.DeleteGroupsResponseGroup{Group: id}, Changes: changes})
	return &adminpb.DeleteGroupResponse{}, nil
}

// ListQuarantined lists the unreadable records of all shards.
func (g *groups) ListQuarantined(ctx context.Context, _ *adminpb.ListQuarantinedRequest) (*adminpb.ListQuarantinedResponse, error) {
	shards, err := g.each(ctx, group.Quarantined{})
	if err != nil {
		return nil, err
	}
	resp := &adminpb.ListQuarantinedResponse{}
	for _, s := range shards {
		for _, q := range s.([]group.Quarantine) {
			resp.Groups = append(resp.Groups, quarantined(q))
		}
	}
	slices.SortFunc(resp.Groups, func(a, b *adminpb.QuarantinedGroup) int { return cmp.Compare(a.Group, b.Group) })
	return resp, nil
}

func quarantined(q group.Quarantine) *adminpb.QuarantinedGroup {
	g := &adminpb.QuarantinedGroup{Group: q.Group}
	for _, p := range q.Problems {
		kind := "unknown"
		if t, err := groupmeta.TypeOfKey(p.Key); err == nil {
			kind = t.String()
		}
		g.Records = append(g.Records, &adminpb.UnreadableRecord{Type: kind, Key: p.Key, Value: p.Value, Problem: p.Err.Error()})
	}
	return g
}
