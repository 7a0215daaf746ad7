package admin

import (
	"cmp"
	"context"
	"net"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/feed"
	"github.com/kcoord/kcoord/api/admin/internal/extras/plans"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
)

type historyService struct {
	adminpb.UnimplementedHistoryServer
	inspector *inspect.Inspector
	planner   *plans.Planner
	broker    *topicinfo.Client
	feed      *feed.Feed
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
	kinds, err := eventKinds(req.GetKinds(), req.GetOptionalKinds())
	if err = cmp.Or(limitErr, err); err != nil {
		return nil, err
	}
	q := history.Query{Kinds: kinds}
	if len(req.GetPartitions()) == 0 && (!q.HasKind(history.Progress) || len(kinds) == 1 && limit == 1) {
		q.Last = limit + 1 // no samples need to be thinned out; the extra event shows whether the list is truncated
	}
	if req.GetSinceMs() != 0 {
		q.Since = time.UnixMilli(req.GetSinceMs())
	}
	if req.GetUntilMs() != 0 {
		q.Until = time.UnixMilli(req.GetUntilMs())
	}
	var late []string
	if n := h.inspector.Node(); n != nil && !n.HasGroup(req.GetGroup()) {
		late = inspect.GroupWarnings(ctx, n, req.GetGroup())
	}
	events, warnings, err := h.inspector.Events(ctx, h.broker, req.GetGroup(), q)
	if err != nil {
		return nil, err
	}
	resp := listEvents(inspect.SelectPartitions(events, selectionOf(req.GetPartitions())), limit)
	resp.HistoryOff, resp.Warnings = h.inspector.IsHistoryOff(), validTexts(append(late, warnings...))
	return resp, nil
}

// ListDeletedGroups lists the deleted and expired groups.
func (h *historyService) ListDeletedGroups(ctx context.Context, req *adminpb.ListDeletedGroupsRequest) (*adminpb.ListDeletedGroupsResponse, error) {
	limit, limitErr := listLimit(req.GetLimit())
	pattern, err := compilePattern(req.GetPattern())
	if err = cmp.Or(limitErr, err); err != nil {
		return nil, err
	}
	latest := latestDeleted{Limit: limit}
	var warnings []string
	if n := h.inspector.Node(); n != nil {
		warnings = inspect.WatchWarnings(ctx, n, n.Watcher().SyncAll)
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
	resp.HistoryOff, resp.Warnings = h.inspector.IsHistoryOff(), validTexts(warnings)
	return resp, inspect.HistoryStatus(ctx, err)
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
