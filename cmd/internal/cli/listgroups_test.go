package cli

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/wait"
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

// slowPages has three pages, and takes this long for each.
type slowPages struct {
	adminpb.GroupsClient
	each time.Duration
}

func (s slowPages) ListGroups(ctx context.Context, req *adminpb.ListGroupsRequest, _ ...grpc.CallOption) (*adminpb.ListGroupsResponse, error) {
	resp := &adminpb.ListGroupsResponse{}
	if req.GetPage() < 2 {
		resp.NextPage = new(req.GetPage() + 1)
	}
	return resp, wait.Sleep(ctx, s.each)
}

func TestListGroupsLimitsTheTimeOfEachPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for each, want := range map[time.Duration]error{CallTimeout - time.Second: nil, CallTimeout + time.Second: context.DeadlineExceeded} {
			if _, err := (API{GroupsClient: slowPages{each: each}}).ListGroups(t.Context(), &adminpb.ListGroupsRequest{}); !errors.Is(err, want) {
				t.Errorf("%s for each page: got %v, want %v", each, err, want)
			}
		}
	})
}
