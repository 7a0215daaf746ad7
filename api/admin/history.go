package admin

import (
	"cmp"
	"context"
	"net"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/panics"
)

type historyService struct {
	adminpb.UnimplementedHistoryServer
	coordinator Coordinator
	owners      owners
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
	kinds, err := eventKinds(req.GetKinds(), req.GetOptionalKinds())
	if err = cmp.Or(limitErr, err); err != nil {
		return nil, err
	}
	q := history.Query{Kinds: kinds}
	if len(req.GetPartitions()) == 0 && (!q.HasKind(history.Progress) || len(kinds) == 1 && limit == 1) {
		q.Last = limit + 1 // nothing is thinned, and the extra event shows that the list is cut
	}
	if req.GetSinceMs() != 0 {
		q.Since = time.UnixMilli(req.GetSinceMs())
	}
	if req.GetUntilMs() != 0 {
		q.Until = time.UnixMilli(req.GetUntilMs())
	}
	var late []string
	if n := h.node(); n != nil && !n.HasGroup(req.GetGroup()) {
		late = groupWarnings(ctx, n, req.GetGroup())
	}
	events, warnings, err := h.readEvents(ctx, req.GetGroup(), q)
	if err != nil {
		return nil, err
	}
	resp := listEvents(selectPartitions(events, req.GetPartitions()), limit)
	resp.HistoryOff, resp.Warnings = h.isOff(), append(late, warnings...)
	return resp, nil
}

func (h *historyService) isOff() bool {
	n := h.node()
	return n == nil || !n.HasHistory()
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
	if n := h.node(); n != nil {
		warnings = watchWarnings(ctx, n, n.Watcher().SyncAll)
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
	resp.HistoryOff, resp.Warnings = h.isOff(), warnings
	return resp, historyStatus(ctx, err)
}

// pastRebalance returns the rebalance that led to a group's generation, if only the history still has it. Otherwise it
// returns nil, also if the history cannot be read.
func pastRebalance(ctx context.Context, n *coordinator.Node, o group.Observed) *adminpb.Rebalance {
	if !o.Rebalance.Began.IsZero() || o.Generation <= 0 {
		return nil
	}
	events, _ := readHistory(ctx, n, o.Group, history.Query{Kinds: []history.Kind{history.Rebalanced}, Last: 1})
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
