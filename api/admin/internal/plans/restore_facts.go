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
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/history/restore"
	"github.com/kcoord/kcoord/internal/ownership"
)

// PlanRestore plans the way back to earlier offsets. It reads the offsets before the history: if a change comes in
// between, the plan expects offsets that are gone, and ApplyOffsets refuses it.
func (h *historyService) PlanRestore(ctx context.Context, req *adminpb.PlanRestoreRequest) (*adminpb.PlanRestoreResponse, error) {
	id := req.GetGroup()
	g, err := h.readGroup(ctx, id, req.GetBroker())
	if err != nil {
		return nil, err
	}
	if err := checkUnused(g.Observed); err != nil && !req.GetAllowMembers() {
		return nil, err
	}
	f := restoreFacts{Committed: g.offsets, IsOff: h.isOff(), Topics: func(names []string) (map[string]restoreTopic, error) { return h.topics(ctx, names) }}
	n := h.node()
	f.IsWatching = isWatching(n)
	patience := listPatience // a group that was deleted in kcoord does not need the broker's log
	if g.isAtBroker {
		patience = planPatience
	}
	syncErr := syncWatcher(ctx, n, id, patience)
	if err := h.addEvents(ctx, req, &f); err != nil {
		return nil, err
	}
	switch {
	case syncErr != nil && (g.isAtBroker || len(f.Events) == 0 || hasEndedAtBroker(f.Events)):
		return nil, status.Errorf(codes.Unavailable, "the history may lack the latest changes of group %q, so try again later: %v", id, syncErr)
	case syncErr != nil:
		f.Warnings = append(f.Warnings, validText("the history may lack changes at the broker: "+syncErr.Error()))
	case len(f.Events) > 0, f.IsOff:
	case g.isAtBroker && !isWatching(n):
		return nil, status.Errorf(codes.NotFound, "the broker owns group %q, which has no history: set watch.enable=true, and restart kcoord", id)
	case g.ErrorCode != 0:
		return nil, groupStatus(g.ErrorCode, id)
	}
	// A deleted group returns to its last owner.
	if isMissing(g.Observed) && req.GetBroker() && len(f.Events) > 0 && !g.isAtBroker {
		g.isAtBroker = hasEndedAtBroker(f.Events)
	}
	if g.isAtBroker {
		f.Warnings = append(f.Warnings, sampledWarning(n)...)
	}
	resp, err := planRestore(req, f)
	if err != nil {
		return nil, err
	}
	resp.Plan.State = g.State
	if g.isAtBroker {
		markAtBroker(resp.Plan)
	}
	return resp, nil
}

func (h *historyService) readGroup(ctx context.Context, id string, mayAskBroker bool) (planned, error) {
	g, err := readPlanned(ctx, h.coordinator, h.owners, id, mayAskBroker)
	if n := h.node(); (isAtBroker(err) || g.isAtBroker && isMissing(g.Observed)) && n != nil { // broker.groups may just have changed
		n.Owners(ctx, []ownership.Question{{Name: entity.Name{Kind: entity.Group, ID: id}, Recheck: true, NoWait: true}})
		g, err = readPlanned(ctx, h.coordinator, h.owners, id, mayAskBroker)
	}
	if isAtBroker(err) { // a deleted group cannot be taken
		err = status.Errorf(codes.NotFound, "%v; if the group was deleted, exclude it from broker.groups instead, and send SIGHUP to each kcoord", err)
	}
	return g, err
}

func hasEndedAtBroker(events []history.Event) bool {
	for _, e := range slices.Backward(events) {
		if e.Kind != history.Progress {
			return e.Source != history.Coordinated
		}
	}
	return false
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
		until = time.UnixMilli(target.UndoEventMs).Add(time.Second) // see restore.UndoAt
	}
	f.Events, f.Warnings, err = h.judge(ctx, req.GetGroup(), until, h.broker.timeout)
	return err
}

// topics describes those topics that exist. A partition without a leader must not block the others.
func (h *historyService) topics(ctx context.Context, names []string) (map[string]restoreTopic, error) {
	if names = slices.DeleteFunc(names, func(name string) bool { return !entity.IsTopicName(name) }); len(names) == 0 {
		return nil, nil
	}
	details, err := h.broker.currentTopics(ctx, names)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, status.Error(codes.PermissionDenied, "kcoord's account may not describe a topic of the group: give it the right Describe on the topics")
	} else if err != nil {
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
