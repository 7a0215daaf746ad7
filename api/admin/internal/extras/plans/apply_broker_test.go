package plans

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// offsetsBroker answers each request with its offsets. Without any, it does not answer.
type offsetsBroker struct {
	cluster.Brokers
	response kmsg.Response
}

func (b offsetsBroker) Coordinator(context.Context, entity.Name, kmsg.Request) (kmsg.Response, error) {
	if b.response == nil {
		return nil, io.EOF
	}
	return b.response, nil
}

// A plan succeeds only if the broker shows its offsets, whatever the broker has answered to the commit.
func TestPlanIsReadBack(t *testing.T) {
	s := &submission{SetOffsets: group.SetOffsets{Group: "g", Changes: []group.OffsetChange{
		{Topic: "in", Partition: 0, Expected: 5, New: 50}, {Topic: "in", Partition: 1, Expected: 6, New: -1},
	}}}
	for _, c := range []struct {
		failure error
		offsets []int64 // nil: the broker does not answer
		code    codes.Code
		message string
	}{
		{nil, []int64{50}, codes.OK, ""},
		{io.EOF, []int64{50}, codes.OK, ""},
		{nil, nil, codes.Aborted, "cannot tell whether the broker has the changes"},
		{nil, []int64{51}, codes.Aborted, "lacks 1 of the 2 changes of group \"g\", such as that of in-0, so check it with kcoord offsets list: another client has committed"},
		{nil, []int64{50, 6}, codes.Aborted, "such as that of in-1"},
		{kerr.GroupAuthorizationFailed, []int64{50, 6}, codes.Aborted, "lacks 1 of the 2 changes"},
		{kerr.GroupAuthorizationFailed, []int64{5, 6}, codes.PermissionDenied, "nothing was changed: kcoord's account needs the right Read"},
		{kerr.UnknownMemberID, []int64{5, 6}, codes.FailedPrecondition, "nothing was changed: a member has joined"},
		// These commits may still arrive.
		{context.DeadlineExceeded, []int64{5, 6}, codes.Aborted, "lacks 2 of the 2 changes"},
		{kerr.RequestTimedOut, []int64{5, 6}, codes.Aborted, "may still take effect"},
		{kerr.CoordinatorNotAvailable, []int64{5, 6}, codes.Aborted, "lacks 2 of the 2 changes"},
	} {
		var b offsetsBroker
		if c.offsets != nil {
			topic := kmsg.OffsetFetchResponseGroupTopic{Topic: "in"}
			for p, offset := range c.offsets {
				topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{Partition: int32(p), Offset: offset})
			}
			b.response = &kmsg.OffsetFetchResponse{
				Version: 9, Groups: []kmsg.OffsetFetchResponseGroup{{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{topic}}},
			}
		}
		got := status.Convert(readBack(t.Context(), b, s, c.failure))
		if got.Code() != c.code || !strings.Contains(got.Message(), c.message) {
			t.Errorf("after %v, with the offsets %v: got %v, want %v with %q", c.failure, c.offsets, got, c.code, c.message)
		}
	}
}
