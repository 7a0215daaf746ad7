package admin

import (
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// The follower has no coordinator, so only its leader can answer. Like an older release, the leader has no pipeline there.
func TestPipedCallsAreGuardedAndForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := New(Options{Router: routeTo(t, nil), Coordinator: failingCoordinator{}})
		dial(t, leader)
		follower := dial(t, New(Options{Access: testAccess(t), Router: routeTo(t, leaderConn(t, leader.ServeFollowers))}))
		large, _ := proto.Marshal(&adminpb.OffsetsPlan{Group: strings.Repeat("g", maxPipedRequest)})
		for _, c := range []struct {
			token, method string
			request       []byte
			want          codes.Code
		}{
			{"viewer", adminpb.Offsets_ListOffsets_FullMethodName, nil, codes.Unavailable},
			{"viewer", adminpb.Offsets_ApplyOffsets_FullMethodName, nil, codes.PermissionDenied},
			{"ops", adminpb.Offsets_ApplyOffsets_FullMethodName, nil, codes.Unavailable},
			{"ops", adminpb.Offsets_ApplyOffsets_FullMethodName, large, codes.InvalidArgument},
			{"ops", adminpb.Offsets_ApplyOffsets_FullMethodName, []byte{0xff}, codes.InvalidArgument},
			{"ops", adminpb.Groups_DeleteGroup_FullMethodName, nil, codes.InvalidArgument},
			{"ops", "/kcoord.admin.v1.Offsets/Unknown", nil, codes.InvalidArgument},
		} {
			stream, err := adminpb.NewPipelineClient(follower).PipeCalls(withToken(t, c.token))
			if err != nil {
				t.Fatal(err)
			}
			_, _ = stream.Recv() // an error fails the next one too
			_ = stream.Send(&adminpb.PipedRequest{Id: 7, Method: c.method, Request: c.request})
			_ = stream.CloseSend()
			resp, err := stream.Recv()
			got := status.New(codes.OK, "").Proto()
			if err != nil || proto.Unmarshal(resp.GetError(), got) != nil || resp.GetId() != 7 || codes.Code(got.GetCode()) != c.want {
				t.Errorf("%s as %s: got %v and the error %v, want %v", c.method, c.token, got, err, c.want)
			}
		}
	})
}
