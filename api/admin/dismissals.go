package admin

import (
	"context"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
)

const (
	// maxDismissed limits how many events can be dismissed for one group at once. A real plan stays below it, because a read of
	// the group's history returns fewer events.
	maxDismissed = 50_000
	// dismissalWriters is the number of dismissals that are written concurrently. Concurrent writes let many groups share one
	// disk sync.
	dismissalWriters = 64
)

var errNoAccidents = status.Error(codes.Unimplemented, "this server does not look for accidents")

// PlanDismissal lists the accidents, such as unintended resets of offsets, that an operator wants kcoord to stop reporting. The
// request selects them.
func (c *cures) PlanDismissal(ctx context.Context, req *adminpb.PlanDismissalRequest) (*adminpb.DismissalPlan, error) {
	node := c.planner.Inspector.Node()
	if node == nil || c.logs == nil {
		return nil, errNoAccidents
	}
	ids, err := c.selectGroups(ctx, node, req)
	if err != nil {
		return nil, err
	}
	var at time.Time
	if req.GetEventMs() != 0 {
		at = time.UnixMilli(req.GetEventMs())
	}
	found, err := c.logs.Accidents.List(ctx, node, ids, at)
	if err != nil {
		return nil, inspect.HistoryStatus(ctx, err)
	}
	plan := &adminpb.DismissalPlan{}
	for _, a := range found {
		text, _ := a.Explain(a.Group)
		m := &adminpb.Accident{Group: validText(a.Group), Kind: string(a.Kind()), Text: validText(text), AtMs: a.At.UnixMilli()}
		for _, id := range a.Events {
			m.EventIds = append(m.EventIds, int64(id))
		}
		plan.Accidents = append(plan.Accidents, m)
	}
	return plan, nil
}

// selectGroups returns the groups that the request names, in sorted order. If it names none, the result has the groups that match
// its patterns and may have had an accident, such as an unintended reset.
func (c *cures) selectGroups(ctx context.Context, node *coordinator.Node, req *adminpb.PlanDismissalRequest) ([]string, error) {
	if len(req.GetGroups()) > 0 && len(req.GetPatterns()) > 0 {
		return nil, status.Error(codes.InvalidArgument, "set either groups or patterns")
	}
	if len(req.GetGroups()) > 0 {
		return slices.Compact(slices.Sorted(slices.Values(req.GetGroups()))), nil
	}
	var patterns []*regexp.Regexp
	for _, text := range req.GetPatterns() {
		pattern, err := compilePattern(text)
		if err != nil {
			return nil, err
		}
		if pattern == nil {
			return nil, status.Error(codes.InvalidArgument, "a pattern is empty: give a regular expression, such as 'team-.*'")
		}
		patterns = append(patterns, pattern)
	}
	ids, err := node.UnusualGroups(ctx)
	if err != nil {
		return nil, inspect.HistoryStatus(ctx, err)
	}
	slices.Sort(ids)
	rules := c.logs.Accidents.Rules()
	return slices.DeleteFunc(ids, func(id string) bool {
		matches := len(patterns) == 0 || slices.ContainsFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(id) })
		return !matches || rules.Of(id).IsIgnored
	}), nil
}

// ApplyDismissal makes kcoord stop reporting the accidents in a plan, such as unintended resets. It changes no offsets.
func (c *cures) ApplyDismissal(ctx context.Context, plan *adminpb.DismissalPlan) (*adminpb.ApplyDismissalResponse, error) {
	node := c.planner.Inspector.Node()
	if node == nil {
		return nil, errNoAccidents
	}
	events, counts := map[string][]history.EventID{}, map[string]int{}
	for _, a := range plan.GetAccidents() {
		id := a.GetGroup()
		if len(a.GetEventIds()) == 0 || len(events[id])+len(a.GetEventIds()) > maxDismissed || len(id) > history.MaxID {
			return nil, status.Errorf(codes.InvalidArgument, "the entry of group %.100q is damaged: use a plan of PlanDismissal", id)
		}
		for _, event := range a.GetEventIds() {
			events[id] = append(events[id], history.EventID(event))
		}
		counts[id]++
	}
	var writing errgroup.Group
	writing.SetLimit(dismissalWriters)
	for id := range events {
		writing.Go(func() error {
			err := panics.Try(func() error { return node.AddDismissal(ctx, id, actorOf(ctx), events[id]) })
			if err == nil {
				audit.Line(c.log, "dismiss").Str("group", id).Int("accidents", counts[id]).EmbedObject(auditCaller(ctx)).Msg("dismissed the accidents of a group")
			}
			return err
		})
	}
	if err := writing.Wait(); err != nil {
		return nil, inspect.HistoryStatus(ctx, err)
	}
	return &adminpb.ApplyDismissalResponse{}, nil
}
