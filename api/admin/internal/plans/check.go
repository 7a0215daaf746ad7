package admin

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/entity"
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
		resp.Warnings = append(resp.Warnings, o.warnOfOutsider(ctx, plan.GetGroup(), observed.LastCommit)...)
	}
	if req.GetNotes() {
		resp.Notes = o.notesOn(ctx, plan.GetChanges())
	}
	return resp, nil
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
		if note := noteOn(logs, entity.PartitionOf(c.GetTopic(), c.GetPartition()), c.GetNew()); note != "" && c.New != nil {
			notes[int32(i)] = note
		}
	}
	return notes
}
