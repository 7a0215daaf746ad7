package admin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/feed"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/history"
)

// maxFollowedGroups limits the group ids in each entry of the event list, if the caller follows the list for new events.
const maxFollowedGroups = 10

// ListEvents lists the events of all groups.
func (h *historyService) ListEvents(ctx context.Context, req *adminpb.ListEventsRequest) (*adminpb.ListEventsResponse, error) {
	limit, limitErr := listLimit(req.GetLimit())
	pattern, err := compilePattern(req.GetPattern())
	if err = cmp.Or(limitErr, err); err != nil {
		return nil, err
	}
	resp, n := &adminpb.ListEventsResponse{HistoryOff: h.inspector.IsHistoryOff()}, h.inspector.Node()
	if n == nil {
		return resp, nil
	}
	q := feed.Query{Since: time.UnixMilli(req.GetSinceMs()), Pattern: pattern, Limit: limit, Follows: req.GetFollow()}
	if req.GetUntilMs() != 0 {
		q.Until = time.UnixMilli(req.GetUntilMs())
	}
	warnings, err := pauseWarnings(n, history.Query{Since: q.Since, Until: q.Until})
	if err != nil {
		return nil, inspect.HistoryStatus(ctx, err)
	}
	warnings = append(warnings, inspect.WatchWarnings(ctx, n, n.Watcher().SyncAll)...)
	if n.Watcher() == nil && n.Cluster() != nil {
		warnings = append(warnings, "kcoord records nothing for the broker's groups, because watch.enable is false")
	}
	if h.inspector.CheckCommits != nil && !q.Follows {
		ctx, cancel := context.WithTimeout(ctx, inspect.ListPatience)
		h.inspector.CheckCommits(ctx, n)
		cancel()
	}
	list, err := h.feed.List(ctx, n, q)
	if err != nil {
		return nil, err
	}
	resp.Total, resp.PendingGroups, resp.Warnings = int32(list.Total), int32(list.Pending), validTexts(append(warnings, list.Warnings...))
	for _, e := range list.Entries {
		named := e.Groups
		if q.Follows {
			named = named[:min(len(named), maxFollowedGroups)]
		}
		resp.Entries = append(resp.Entries, &adminpb.EventSeries{
			Event: groupEvent(e.Latest), Groups: validTexts(named), GroupCount: int32(len(e.Groups)), EventCount: e.Count, FirstMs: e.First,
			UndoCommand: unlessZero(e.UndoCommand(req.GetPattern())),
		})
	}
	return resp, nil
}

// pauseWarnings returns a warning for each period in which the history was off, if the period overlaps the query's time range.
func pauseWarnings(n *coordinator.Node, q history.Query) (warnings []string, _ error) {
	pauses, err := n.HistoryPauses()
	for _, p := range pauses {
		if q.Overlaps(p.Since, p.At) {
			warnings = append(warnings, fmt.Sprintf("%s from %s to %s", history.WasOff.Phrase(), inspect.FormatEventTime(p.Since), inspect.FormatEventTime(p.At)))
		}
	}
	return warnings, err
}
