package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/history/restore"
	"github.com/kcoord/kcoord/internal/lag/diagnosis"
)

// CheckOffsets runs ApplyOffsets without its changes.
func (o *offsets) CheckOffsets(ctx context.Context, req *adminpb.CheckOffsetsRequest) (*adminpb.CheckOffsetsResponse, error) {
	plan, resp := req.GetPlan(), &adminpb.CheckOffsetsResponse{}
	if plan == nil {
		return nil, status.Error(codes.InvalidArgument, "the request has no plan")
	}
	s, err := o.submit(ctx, plan, true)
	if _, isInUse := detailOf[*adminpb.GroupInUse](err); isInUse && req.GetAllowMembers() {
		resp.Warnings = append(resp.Warnings, status.Convert(err).Message()+"; to apply the plan, stop its consumers")
		err = nil
		if !req.GetAllowDifferences() {
			err = s.outdated()
		}
	}
	var observed group.Observed
	if s.atBroker != nil {
		observed = s.atBroker.Observed
	} else {
		observed, _ = askGroup[group.Observed](ctx, o.coordinator, group.Observe{Group: plan.GetGroup()})
	}
	resp.IsNew = observed.DescribeGroupsResponseGroup != nil && isMissing(observed)
	switch differences, isOutdated := detailOf[*adminpb.OffsetsDiffer](err); {
	case isOutdated && resp.IsNew:
		return nil, withDetail(status.Newf(codes.FailedPrecondition, "there is no group %q, but the plan expects its offsets: correct the name, or make a new plan",
			plan.GetGroup()), differences)
	case isOutdated && req.GetAllowDifferences():
		resp.Warnings = append(resp.Warnings, status.Convert(err).Message()+"; to apply a plan, stop its consumers")
	case err != nil:
		return nil, err
	}
	if observed.DescribeGroupsResponseGroup != nil && len(observed.Members) == 0 {
		resp.Warnings = append(resp.Warnings, warnOfOutsider(ctx, o.node(), plan.GetGroup(), observed.LastCommit)...)
	}
	if req.GetNotes() {
		resp.Notes = o.notesOn(ctx, plan.GetChanges())
	}
	return resp, nil
}

// warnOfOutsider warns if a consumer that uses assign() seems to run. Such a consumer is no member, so only its commits show
// it. The node may be nil.
func warnOfOutsider(ctx context.Context, n *coordinator.Node, id string, committed time.Time) []string {
	if n == nil || !n.HasHistory() {
		return nil
	}
	if found, isWatched := n.Watcher().Find(id); isWatched && !n.HasGroup(id) {
		committed = found.Committed
	}
	age := max(time.Since(committed), 0)
	if age >= diagnosis.Late || syncWatcher(ctx, n, id, syncTimeout) != nil {
		return nil
	}
	events, err := readHistory(ctx, n, id, history.Query{Kinds: append([]history.Kind{history.Rebalanced}, restore.Evidence...), WithCurrent: true})
	if err != nil || len(events) == 0 || !isOutsiders(committed, events[:len(events)-1], events[len(events)-1]) {
		return nil
	}
	return []string{fmt.Sprintf("a consumer outside group %q seems to have committed %s ago: stop it if it still runs, or it will overwrite the plan's offsets",
		id, age.Round(time.Second))}
}

// isOutsiders reports whether a consumer outside the group has made the latest commit.
func isOutsiders(committed time.Time, events []history.Event, current history.Event) bool {
	committed = committed.Truncate(time.Millisecond) // as in the history
	isSince := func(e history.Event) bool {
		// The changes have the broker's own time, which may be ahead of the event's.
		return !e.At.Before(committed) || slices.ContainsFunc(e.Changes, func(c history.Change) bool { return !c.After.Committed.Before(committed) })
	}
	isFirst := len(events) == 1 && isSince(events[0])
	judged := restore.Judge(events, current, func([]string) map[restore.Partition]history.Position { return nil })
	return !isFirst && !slices.ContainsFunc(judged, func(e history.Event) bool {
		return isSince(e) && !slices.Contains([]history.Kind{history.Committed, history.Rewind, history.Jump}, e.Kind)
	})
}

// detailOf returns the detail of an error's status, if it has this type.
func detailOf[T any](err error) (detail T, ok bool) {
	if details := status.Convert(err).Details(); len(details) > 0 {
		detail, ok = details[0].(T)
	}
	return detail, ok
}

// notesOn returns the notes for new offsets that may be outside their logs, by the index of the change.
func (o *offsets) notesOn(ctx context.Context, changes []*adminpb.OffsetChange) map[int32]string {
	logs, _ := o.broker.logRanges(ctx, topicsToSet(changes)) // each unknown log gets a note
	notes := map[int32]string{}
	for i, c := range changes {
		if note := noteOn(logs, topicPartition{c.GetTopic(), c.GetPartition()}, c.GetNew()); note != "" && c.New != nil {
			notes[int32(i)] = note
		}
	}
	return notes
}
