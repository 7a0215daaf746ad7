package admin

import (
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/plans"
	"github.com/kcoord/kcoord/internal/cluster"
)

// withDetail returns a status as an error, with a detail. It leaves out the detail if that cannot be encoded.
func withDetail(s *status.Status, detail protoadapt.MessageV1) error {
	if with, err := s.WithDetails(detail); err == nil {
		s = with
	}
	return s.Err()
}

// These constants limit the lists in the details of an error. gRPC sends the details in a header, whose size is limited.
const maxDifferences, maxCandidateChanges = 10_000, 4

// planStatus converts a refusal from package plans into a gRPC status with a detail message. It returns other errors unchanged.
func planStatus(err error) error {
	refuse := func(detail protoadapt.MessageV1) error {
		return withDetail(status.New(codes.FailedPrecondition, validText(err.Error())), detail)
	}
	if e, is := errors.AsType[*plans.InUseError](err); is {
		detail := &adminpb.GroupInUse{Group: e.Group, State: e.State}
		for _, m := range e.Members {
			detail.Members = append(detail.Members, member(m))
		}
		return refuse(detail)
	}
	if e, is := errors.AsType[*plans.OutdatedError](err); is {
		detail := &adminpb.OffsetsDiffer{Group: e.Group}
		for _, d := range e.Differences[:min(len(e.Differences), maxDifferences)] {
			detail.Differences = append(detail.Differences, &adminpb.OffsetDifference{
				Topic: d.Partition.Topic, Partition: d.Partition.Number, Expected: plannedOffset(d.Expected), Current: plannedOffset(d.Current),
			})
		}
		return refuse(detail)
	}
	if e, is := errors.AsType[*plans.UnclearError](err); is {
		detail := &adminpb.UndoCandidates{}
		for _, event := range e.Candidates {
			detail.Partitions = append(detail.Partitions, int32(len(event.Changes)))
			event.Changes = event.Changes[:min(len(event.Changes), maxCandidateChanges)]
			detail.Events = append(detail.Events, groupEvent(event))
		}
		return refuse(detail)
	}
	return err
}

// plannedOffset returns nil for -1.
func plannedOffset(offset int64) *int64 {
	if offset == -1 {
		return nil
	}
	return &offset
}

// InUse returns the message with which the API refuses to change a group that has members. Commands use it when they
// only plan a change.
func InUse(id, state string, members []*adminpb.Member, topics ...string) string {
	e := plans.InUseError{Group: id, State: state, Topics: topics}
	for _, m := range members {
		e.Members = append(e.Members, cluster.Member{ID: m.GetMemberId(), Host: m.GetClientHost()})
	}
	return e.Error()
}
