package admin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/history/restore"
	"github.com/kcoord/kcoord/internal/ownership"
)

// PlanRestore plans the way back to earlier offsets. It reads the offsets before the history: if a change comes in
// between, the plan expects offsets that are gone, and ApplyOffsets refuses it.
func (h *historyService) PlanRestore(ctx context.Context, req *adminpb.PlanRestoreRequest) (*adminpb.PlanRestoreResponse, error) {
	id := req.GetGroup()
	d, err := askGroup[group.Observed](ctx, h.coordinator, group.Observe{Group: id})
	if n := h.node(); isAtBroker(err) && n != nil { // the operator may just have followed the advice below
		n.Owners(ctx, []ownership.Question{{Name: entity.Name{Kind: entity.Group, ID: id}, Recheck: true, NoWait: true}})
		d, err = askGroup[group.Observed](ctx, h.coordinator, group.Observe{Group: id})
	}
	if isAtBroker(err) { // a deleted group cannot be taken
		return nil, status.Errorf(codes.NotFound, "%v; if the group was deleted, exclude it from broker.groups instead, and send SIGHUP to each kcoord", err)
	} else if err != nil {
		return nil, err
	}
	f := restoreFacts{IsOff: h.isOff(), Topics: func(names []string) (map[string]restoreTopic, error) { return h.topics(ctx, names) }}
	if err := checkUnused(d); err != nil && !req.GetAllowMembers() {
		return nil, err
	}
	if f.Committed, err = committedOffsets(ctx, h.coordinator, id, nil); err != nil {
		return nil, err
	}
	if err := h.addEvents(ctx, req, &f); err != nil {
		return nil, err
	}
	if d.ErrorCode != 0 && len(f.Events) == 0 && !f.IsOff {
		return nil, groupStatus(d.ErrorCode, id)
	}
	resp, err := planRestore(req, f)
	if err != nil {
		return nil, err
	}
	resp.Plan.State = d.State
	return resp, nil
}

// addEvents reads the events that a plan needs.
func (h *historyService) addEvents(ctx context.Context, req *adminpb.PlanRestoreRequest, f *restoreFacts) (err error) {
	var until time.Time
	switch target := req.GetTarget().(type) {
	case *adminpb.PlanRestoreRequest_AtMs:
		f.Events, err = readHistory(ctx, h.node(), req.GetGroup(), around(time.UnixMilli(target.AtMs), history.Query{})...)
		return err
	case *adminpb.PlanRestoreRequest_Deleted:
		f.Events, err = readHistory(ctx, h.node(), req.GetGroup(), history.Query{Kinds: restore.Evidence})
		return err
	case *adminpb.PlanRestoreRequest_UndoEventMs:
		until = time.UnixMilli(target.UndoEventMs)
	}
	f.Events, f.Warnings, err = h.judge(ctx, req.GetGroup(), until, h.broker.timeout)
	return err
}

// topics describes those topics that exist. A partition without a leader must not block the others.
func (h *historyService) topics(ctx context.Context, names []string) (map[string]restoreTopic, error) {
	if names = slices.DeleteFunc(names, func(name string) bool { return !isTopicName(name) }); len(names) == 0 {
		return nil, nil
	}
	details, err := h.broker.currentTopics(ctx, names)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	logs, _ := h.broker.logRanges(ctx, names) // the plan warns of each partition that is missing here
	topics := map[string]restoreTopic{}
	for _, name := range names {
		switch t, has := details[name]; {
		case !has, errors.Is(t.Err, kerr.UnknownTopicOrPartition):
		case t.Err != nil:
			return nil, status.Errorf(codes.Unavailable, "%s: %v", name, t.Err)
		default:
			topics[name] = restoreTopic{ID: t.ID, Partitions: int32(len(t.Partitions)), Logs: logs[name]}
		}
	}
	return topics, nil
}
