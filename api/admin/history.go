package admin

import (
	"cmp"
	"context"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/history/restore"
	"github.com/kcoord/kcoord/internal/ownership"
	"github.com/kcoord/kcoord/internal/panics"
)

type historyService struct {
	adminpb.UnimplementedHistoryServer
	coordinator Coordinator
	node        func() *coordinator.Node // may return nil
	broker      *Broker
}

// maxListed limits the events or the groups in one response.
const maxListed = 100_000

func listLimit(requested int32) (int, error) {
	if requested < 0 || requested > maxListed {
		return 0, status.Errorf(codes.InvalidArgument, "the limit is %d: use 1 to %d", requested, maxListed)
	}
	return cmp.Or(int(requested), defaultHistoryLimit), nil
}

// ListGroupEvents lists the history of a group.
func (h *historyService) ListGroupEvents(ctx context.Context, req *adminpb.ListGroupEventsRequest) (*adminpb.ListGroupEventsResponse, error) {
	limit, limitErr := listLimit(req.GetLimit())
	kinds, err := eventKinds(req.GetKinds())
	if err = cmp.Or(limitErr, err); err != nil {
		return nil, err
	}
	q := history.Query{Kinds: kinds}
	if len(req.GetPartitions()) == 0 && len(kinds) > 0 && (!q.HasKind(history.Progress) || len(kinds) == 1 && limit == 1) {
		q.Last = limit + 1 // nothing is thinned, and the extra event shows that the list is cut
	}
	if req.GetSinceMs() != 0 {
		q.Since = time.UnixMilli(req.GetSinceMs())
	}
	if req.GetUntilMs() != 0 {
		q.Until = time.UnixMilli(req.GetUntilMs())
	}
	events, err := readHistory(ctx, h.node(), req.GetGroup(), q, req.GetPartitions())
	if err != nil {
		return nil, err
	}
	resp := listEvents(events, limit)
	resp.HistoryOff = h.isOff()
	return resp, nil
}

func (h *historyService) isOff() bool {
	n := h.node()
	return n == nil || !n.HasHistory()
}

// readHistory returns the events of a group that concern the wanted partitions.
func readHistory(ctx context.Context, n *coordinator.Node, id string, q history.Query, wanted []*adminpb.TopicPartitions) ([]history.Event, error) {
	if n == nil {
		return nil, nil
	}
	events, err := n.GroupHistory(ctx, id, q)
	if len(wanted) > 0 {
		events = selectPartitions(events, func(topic string, partition int32) bool { return isWanted(wanted, topic, partition) })
	}
	return events, historyStatus(ctx, err)
}

func historyStatus(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	return coordinatorStatus(err)
}

// ListDeletedGroups lists the deleted and expired groups.
func (h *historyService) ListDeletedGroups(ctx context.Context, req *adminpb.ListDeletedGroupsRequest) (*adminpb.ListDeletedGroupsResponse, error) {
	limit, limitErr := listLimit(req.GetLimit())
	pattern, err := compilePattern(req.GetPattern())
	if err = cmp.Or(limitErr, err); err != nil {
		return nil, err
	}
	latest := latestDeleted{Limit: limit}
	if n := h.node(); n != nil {
		add := func(id string, e history.Event) {
			if pattern == nil || pattern.MatchString(id) {
				latest.Add(id, e)
			}
		}
		var panicked error
		err = n.DeletedGroups(ctx, func(id string, e history.Event) {
			panicked = cmp.Or(panicked, panics.Catch(func() { add(id, e) }))
		})
		err = cmp.Or(err, panicked)
	}
	resp := latest.Response()
	resp.HistoryOff = h.isOff()
	return resp, historyStatus(ctx, err)
}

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
	}
	if err == nil {
		err = checkUnused(d)
	}
	if err != nil {
		return nil, err
	}
	f := restoreFacts{IsOff: h.isOff(), Topics: func(names []string) (map[string]restoreTopic, error) { return h.topics(ctx, names) }}
	if f.Committed, err = committedOffsets(ctx, h.coordinator, id, req.GetPartitions()); err != nil {
		return nil, err
	}
	queries := []history.Query{{Kinds: append(slices.Clip(restore.Changes), history.Taken)}}
	if _, isTime := req.GetTarget().(*adminpb.PlanRestoreRequest_AtMs); isTime { // a long read keeps only its last sample for certain
		queries = []history.Query{{Until: time.UnixMilli(max(req.GetAtMs(), 0) - 1)}, {Since: time.UnixMilli(req.GetAtMs())}}
	}
	for _, q := range queries {
		events, err := readHistory(ctx, h.node(), id, q, req.GetPartitions())
		if err != nil {
			return nil, err
		}
		f.Events = append(f.Events, events...)
	}
	if d.ErrorCode != 0 && len(f.Events) == 0 && len(req.GetPartitions()) == 0 && !f.IsOff {
		return nil, groupStatus(d.ErrorCode, id)
	}
	resp, err := planRestore(req, f)
	if err != nil {
		return nil, err
	}
	resp.Plan.State = d.State
	return resp, nil
}

// topics returns the ids and logs of those topics that exist.
func (h *historyService) topics(ctx context.Context, names []string) (map[string]restoreTopic, error) {
	logs, logsErr := h.broker.logRanges(ctx, names)
	names = slices.DeleteFunc(names, func(name string) bool { return logs[name] == nil })
	if logsErr != nil {
		return nil, status.Error(codes.Unavailable, logsErr.Error())
	} else if len(names) == 0 {
		return nil, nil
	}
	details, err := h.broker.topics(ctx, names)
	if err = cmp.Or(err, details.Error()); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	topics := map[string]restoreTopic{}
	for _, name := range names {
		topics[name] = restoreTopic{ID: details[name].ID, Logs: logs[name]}
	}
	return topics, nil
}

// pastRebalance returns the rebalance that led to a group's generation, if only the history still has it. Otherwise it
// returns nil, also if the history cannot be read.
func pastRebalance(ctx context.Context, n *coordinator.Node, o group.Observed) *adminpb.Rebalance {
	if !o.Rebalance.Began.IsZero() || o.Generation <= 0 {
		return nil
	}
	events, _ := readHistory(ctx, n, o.Group, history.Query{Kinds: []history.Kind{history.Rebalanced}, Last: 1}, nil)
	if len(events) == 0 {
		return nil
	}
	if r := groupEvent(events[0]).GetRebalance(); r.GetGeneration() == o.Generation && !r.GetInterrupted() {
		return r.GetRebalance()
	}
	return nil
}

// actorOf returns the client of a gRPC call, as the history stores it.
func actorOf(ctx context.Context) history.Actor {
	c := auditCaller(ctx)
	a := history.Actor{Principal: c.Principal, User: c.User}
	if host, _, err := net.SplitHostPort(c.Address); err == nil {
		a.Host = "/" + host // as Kafka writes the hosts of its clients
	}
	return a
}
