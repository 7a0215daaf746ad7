package admin

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

func (deposed) Watch(string) (<-chan struct{}, func()) { return nil, func() {} }

func routeTo(t *testing.T, leader *grpc.ClientConn) Router {
	return func(context.Context) (Route, bool) { return Route{leader, t.Context()}, true }
}

// leaderConn returns a follower's connection to a leader.
func leaderConn(t *testing.T, serve func(net.Listener) error) *grpc.ClientConn {
	l := bufconn.Listen(1 << 16)
	go func() { _ = serve(l) }()
	conn, err := DialLeader(l.DialContext)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestHandoverIsLeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := New(Options{Router: routeTo(t, nil), Coordinator: deposed{}, CurrentNode: always(openNode(t))})
		for _, s := range []*Server{New(Options{Router: routeTo(t, leaderConn(t, leader.ServeFollowers))}), leader} {
			groups := adminpb.NewGroupsClient(dial(t, s))
			if _, err := groups.DeleteGroup(t.Context(), &adminpb.DeleteGroupRequest{Group: "g"}); !IsLeaderChange(err) {
				t.Errorf("a deletion: %v", err)
			}
			watch, err := groups.WatchGroup(t.Context(), &adminpb.WatchGroupRequest{Group: "g"})
			if err == nil {
				_, err = watch.Recv()
			}
			if !IsLeaderChange(err) {
				t.Errorf("a watch: %v", err)
			}
		}
	})
}

func TestFollowerReloadsItsOwnSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reloadOf := func(node string) func(context.Context) (*adminpb.ReloadSettingsResponse, error) {
			return func(context.Context) (*adminpb.ReloadSettingsResponse, error) {
				return &adminpb.ReloadSettingsResponse{Warnings: []string{node}}, nil
			}
		}
		leader := New(Options{Router: routeTo(t, nil), Reload: reloadOf("leader")})
		dial(t, leader) // stops it after the test
		follower := dial(t, New(Options{Router: routeTo(t, leaderConn(t, leader.ServeFollowers)), Reload: reloadOf("follower")}))
		resp, err := adminpb.NewSettingsClient(follower).ReloadSettings(t.Context(), &adminpb.ReloadSettingsRequest{})
		if err != nil || resp.GetWarnings()[0] != "follower" {
			t.Error(resp, err)
		}
	})
}

func TestLeaderLacksCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := grpc.NewServer()
		defer leader.Stop()
		follower := dial(t, New(Options{Router: routeTo(t, leaderConn(t, leader.Serve))}))
		if _, err := adminpb.NewHistoryClient(follower).ListDeletedGroups(t.Context(), &adminpb.ListDeletedGroupsRequest{}); !IsOldLeader(err) {
			t.Error(err)
		}
	})
}
