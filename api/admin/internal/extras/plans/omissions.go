package plans

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

// An omission is a group that an undo selects but leaves out of its plans, although the group may need a change. A warning gives
// the reason. Scripts do not read warnings, so each such group is also reported as refused, unless the request is forced.

var errOmitted = errors.New("kcoord cannot tell whether it needs a change: check its history, or select the other groups with --pattern")

// reportOmissions reports each group in ids as refused. These groups were selected, but get no plan. If the request is forced,
// reportOmissions refuses none of them, and lists them in one warning.
func reportOmissions(req *RestoreMany, ids []string, report func(Report) error) error {
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	switch {
	case len(ids) == 0:
		return nil
	case req.Each.Force:
		return report(Report{Warnings: []string{"the plan leaves out these groups, although they may need a change: " + table.List(ids, len(ids), len(ids), strconv.Quote)}})
	}
	var r Report
	for _, id := range ids {
		r.Groups = append(r.Groups, GroupPlan{Group: id, Refusal: errOmitted})
	}
	return report(r)
}

// reportUnknown reports the selected groups for which kcoord keeps no history, and which therefore cannot be restored to an
// earlier time. The argument known is a sorted list of groups that get their own results. reportUnknown skips these.
func (pl *Planner) reportUnknown(ctx context.Context, req *RestoreMany, known []string, report func(Report) error) error {
	ids, err := pl.unwatchedGroups(ctx, req)
	if err != nil {
		return err
	}
	isKnown := func(id string) bool {
		_, has := slices.BinarySearch(known, id)
		return has
	}
	return reportOmissions(req, slices.DeleteFunc(ids, isKnown), report)
}

// omittedByUndo returns the selected groups that an undo leaves out, although the change that it reverses may have affected them.
// It also returns warnings. These do not include the warnings from choiceWarnings and knownGroups.
func (pl *Planner) omittedByUndo(ctx context.Context, req *RestoreMany, h *manyHistories, c restore.Choice, isLeftOut func(id string) bool) (ids, warnings []string, _ error) {
	since := req.since()
	if since.IsZero() {
		since = c.Batches[0].First()
	}
	for id, end := range h.gapEnds {
		if isLeftOut(id) && end.After(since) {
			ids = append(ids, id)
		}
	}
	if ids != nil {
		slices.Sort(ids)
		warnings = append(warnings, fmt.Sprintf("the history of some groups has a gap (%s), so the plan may lack their changes: %s", groupNames(ids), compareAdvice(since)))
	}
	if req.Since.IsZero() && c.Batches[0].IsComplete() {
		return nil, warnings, nil
	}
	for _, b := range c.Nearby {
		ids = append(ids, b.Groups()...)
	}
	unnoticed, more, err := pl.unnoticedGroups(ctx, req, c.Batches, isLeftOut)
	if err != nil {
		return nil, nil, err
	}
	unwatched, err := pl.unwatchedGroups(ctx, req)
	ids = slices.DeleteFunc(slices.Concat(ids, unnoticed, unwatched), func(id string) bool { return !isLeftOut(id) })
	return ids, append(warnings, more...), err
}

// omittedAsDenied finds the offsets that an undo cannot restore because kcoord's account lacks the Describe right on their topic.
// kcoord removed these offsets when the topic seemed deleted.
//
// The argument chosen has the batches of changes that the undo reverses. omittedAsDenied returns the groups that may have lost
// such offsets in one of these batches, and a warning that names the topics. The warning also names the topics whose offsets were
// removed later, because the operator may mean to undo those later removals.
func (h *manyHistories) omittedAsDenied(chosen []*restore.Batch) (ids, warnings []string) {
	var topics []string
	for _, d := range h.denied {
		mayBelong := slices.ContainsFunc(chosen, func(b *restore.Batch) bool { return b.MayHaveRemovedAt(d.at) })
		if mayBelong {
			ids = append(ids, d.group)
		}
		if mayBelong || len(chosen) == 0 || d.at.After(chosen[0].First()) {
			topics = append(topics, d.topic)
		}
	}
	if topics == nil {
		return nil, nil
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	return ids, []string{fmt.Sprintf("the plan lacks the removed offsets of topics that kcoord's account may not describe (%s): "+
		"give it that right, or select other topics with --topic", table.List(topics, len(topics), 5, strconv.Quote))}
}

// compareAdvice returns advice to compare a plan with the offsets just before the given time. The advice includes the command
// that shows these offsets.
func compareAdvice(at time.Time) string {
	return fmt.Sprintf("compare it with `%s`", shell.Command("kcoord offsets restore --all-groups --at %s --dry-run", inspect.FormatEventTime(at.Add(-time.Second))))
}

// unwatchedGroups returns the broker's groups that the request selects. It returns nil if kcoord watches the broker's groups,
// because kcoord then keeps their history.
func (pl *Planner) unwatchedGroups(ctx context.Context, req *RestoreMany) (ids []string, _ error) {
	if inspect.IsWatching(pl.Inspector.Node()) {
		return nil, nil
	}
	list, _ := pl.Inspector.ListAtBroker(ctx, inspect.GroupFilter{}, false)
	if list.Err != nil && !req.Each.Force {
		return nil, status.Errorf(codes.FailedPrecondition, "the plan may lack groups of the broker, which kcoord cannot list: %v; to go on anyway, add --force", list.Err)
	}
	for _, g := range list.Groups {
		if req.selects(g.ID) {
			ids = append(ids, g.ID)
		}
	}
	return ids, nil
}
