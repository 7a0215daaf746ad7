package admin

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/table"
)

// groupStatus converts one of Kafka's error codes for a group to a gRPC status. It returns nil for code 0.
func groupStatus(code int16, id string) error {
	e := kerr.TypedErrorForCode(code)
	switch e {
	case nil:
		return nil
	case kerr.InvalidGroupID, kerr.OffsetMetadataTooLarge:
		return status.Errorf(codes.InvalidArgument, "group %q: %s", id, e.Message)
	case kerr.GroupIDNotFound:
		return status.Errorf(codes.NotFound, "there is no group %q", id)
	case kerr.CoordinatorLoadInProgress:
		return status.Errorf(codes.Unavailable, "group %q has records that cannot be read (kcoord groups quarantined)", id)
	}
	return status.Errorf(codes.FailedPrecondition, "group %q: %s", id, e.Message)
}

// withDetail returns a status as an error, with a detail. It leaves out the detail if that cannot be encoded.
func withDetail(s *status.Status, detail protoadapt.MessageV1) error {
	if with, err := s.WithDetails(detail); err == nil {
		s = with
	}
	return s.Err()
}

// inUseError returns the error for a change that is refused because the group has members. If the change would delete
// offsets, the argument topics contains the affected topics that the members read.
func inUseError(id, state string, members []kmsg.DescribeGroupsResponseGroupMember, topics []string) error {
	detail := &adminpb.GroupInUse{Group: id, State: state}
	for _, m := range members {
		detail.Members = append(detail.Members, member(m, false))
	}
	return withDetail(status.New(codes.FailedPrecondition, InUse(id, state, detail.Members, topics...)), detail)
}

// InUse returns the message with which the API refuses to change a group that has members. Commands use it when they
// only plan a change.
func InUse(id, state string, members []*adminpb.Member, topics ...string) string {
	reads := ""
	if len(topics) > 0 {
		reads = " and reads " + strings.Join(topics, ", ")
	}
	return fmt.Sprintf("group %q is in use (%s)%s: %s", id, state, reads, memberNames(members))
}

// memberNames returns the first five members as text, and says how many more there are.
func memberNames(members []*adminpb.Member) string {
	if len(members) == 0 {
		return "a member is about to join"
	}
	return table.List(members, len(members), 5, func(m *adminpb.Member) string { return fmt.Sprintf("%s (%s)", m.GetMemberId(), m.GetClientHost()) })
}

// outdatedPlanError refuses a plan because offsets have changed since the plan was made.
func outdatedPlanError(detail *adminpb.OffsetsDiffer) error {
	differences := table.List(detail.Differences, len(detail.Differences), 3, func(d *adminpb.OffsetDifference) string {
		return fmt.Sprintf("%s-%d is at %s, not %s", d.Topic, d.Partition, formatOffset(d.Current), formatOffset(d.Expected))
	})
	const most = 10_000 // details travel in a header, whose size is limited
	detail.Differences = detail.Differences[:min(len(detail.Differences), most)]
	return withDetail(status.Newf(codes.FailedPrecondition, "group %q has changed since the plan was made: %s", detail.Group, differences), detail)
}

func formatOffset(n *int64) string {
	if n == nil {
		return "none"
	}
	return fmt.Sprint(*n)
}
