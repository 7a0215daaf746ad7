package cli

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

type twoPages struct{ adminpb.GroupsClient }

func (twoPages) ListGroups(_ context.Context, req *adminpb.ListGroupsRequest, _ ...grpc.CallOption) (*adminpb.ListGroupsResponse, error) {
	if req.GetPaged() && req.GetPage() == 0 {
		return &adminpb.ListGroupsResponse{Groups: []*adminpb.ListedGroup{{Group: "b"}}, EndsUnknown: "down", NextPage: new(int32(7))}, nil
	}
	return &adminpb.ListGroupsResponse{
		Groups: []*adminpb.ListedGroup{{Group: "a"}}, BrokerGroups: []*adminpb.ListedGroup{{Group: "c"}}, LagAgeMs: new(int64(5)),
	}, nil
}

func TestListGroupsJoinsPages(t *testing.T) {
	got, err := API{GroupsClient: twoPages{}}.ListGroups(t.Context(), &adminpb.ListGroupsRequest{})
	want := &adminpb.ListGroupsResponse{
		Groups: []*adminpb.ListedGroup{{Group: "a"}, {Group: "b"}}, BrokerGroups: []*adminpb.ListedGroup{{Group: "c"}}, EndsUnknown: "down",
	}
	if err != nil || !proto.Equal(got, want) {
		t.Errorf("%v, %v, not %v", got, err, want)
	}
}
