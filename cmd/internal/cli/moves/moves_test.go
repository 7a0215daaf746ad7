package moves

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

type stream = grpc.ServerStreamingServer[adminpb.MovesResponse]

// server is an admin API whose broker has the groups g0, g1 and so on. It refuses to move the group "bad\n" without force.
type server struct {
	adminpb.UnimplementedGroupsServer
	adminpb.UnimplementedMemberChecksServer
	adminpb.UnimplementedMovesServer
	groups        int
	hasBad        bool
	brokerUnknown string
	afterFirst    func(context.Context) error // may end ApplyMoves

	newNames     *adminpb.NewNamesReport // the plan for new groups; nil as in release 0.8.0
	txnsAtBroker bool
	handOver     func(*server) error // runs when new groups get their owner
}

func (s *server) ListGroups(context.Context, *adminpb.ListGroupsRequest) (*adminpb.ListGroupsResponse, error) {
	resp := &adminpb.ListGroupsResponse{BrokerUnknown: s.brokerUnknown}
	for i := range s.groups {
		resp.BrokerGroups = append(resp.BrokerGroups, &adminpb.ListedGroup{Group: fmt.Sprint("g", i)})
	}
	if s.hasBad {
		resp.BrokerGroups = append(resp.BrokerGroups, &adminpb.ListedGroup{Group: "bad\n"})
	}
	return resp, nil
}

func (*server) ListMemberChecks(context.Context, *adminpb.ListMemberChecksRequest) (*adminpb.ListMemberChecksResponse, error) {
	return &adminpb.ListMemberChecksResponse{}, nil
}

func (s *server) PlanMoves(req *adminpb.MovesRequest, out stream) error {
	if req.GetNewGroups() && s.newNames == nil {
		return nil
	} else if req.GetNewGroups() {
		return out.Send(&adminpb.MovesResponse{NewNames: s.newNames})
	}
	resp := &adminpb.MovesResponse{}
	for _, name := range req.GetGroups() {
		r := &adminpb.MoveReport{Name: name, Status: "planned", Detail: "no rebalance"}
		if name == "bad\n" && !req.GetForce() {
			r.Status, r.Detail = "refused", "member \x1b[31m is elsewhere"
		}
		resp.Moves = append(resp.Moves, r)
	}
	return out.Send(resp)
}

func (s *server) DescribeNewNames(context.Context, *adminpb.DescribeNewNamesRequest) (*adminpb.DescribeNewNamesResponse, error) {
	return &adminpb.DescribeNewNamesResponse{NewTxnsAtBroker: s.txnsAtBroker}, nil
}

func (s *server) ApplyMoves(req *adminpb.MovesRequest, out stream) error {
	if req.GetNewGroups() {
		if err := s.handOver(s); err != nil {
			return err
		}
		return out.Send(&adminpb.MovesResponse{NewNames: &adminpb.NewNamesReport{Status: "moved"}})
	}
	for _, name := range req.GetGroups() {
		steps := []*adminpb.MoveReport{{Name: name, Status: "running", Detail: "copying"}, {Name: name, Status: "moved", HeldMs: 7}}
		if name == "bad\n" && !req.GetForce() {
			steps[1].Status = "refused"
		}
		if err := out.Send(&adminpb.MovesResponse{Moves: steps}); err != nil {
			return err
		}
		if s.afterFirst != nil {
			return s.afterFirst(out.Context())
		}
	}
	return nil
}

// run runs a command against the server, and returns its exit code and output.
func (s *server) run(ctx context.Context, t *testing.T, command func(context.Context, *cli.AdminFlags) error, output string) (int, []byte) {
	l, listenErr := net.Listen("tcp", "127.0.0.1:0")
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err = errors.Join(err, listenErr); err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	g := grpc.NewServer()
	adminpb.RegisterGroupsServer(g, s)
	adminpb.RegisterMemberChecksServer(g, s)
	adminpb.RegisterMovesServer(g, s)
	go g.Serve(l)
	defer g.Stop()
	defer func(stdout, stderr *os.File) { os.Stdout, os.Stderr = stdout, stderr }(os.Stdout, os.Stderr)
	os.Stdout, os.Stderr = file, file
	code := cli.PrintError(command(ctx, &cli.AdminFlags{Admin: l.Addr().String(), Output: output}))
	text, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	return code, text
}

var allGroups = Flags{Patterns: []string{"(?s).*"}, ChangeFlags: cli.ChangeFlags{Yes: true}}

func TestTake(t *testing.T) {
	interrupted, interrupt := context.WithCancelCause(t.Context())
	defer interrupt(nil)
	for name, c := range map[string]struct {
		server
		output, want  string
		code          int
		isInterrupted bool
	}{
		"one":  {server: server{groups: 1}, want: `move \(1\)\n\(1\) Cost: no rebalance.\ng0: copying\ng0: moved, requests waited 7ms\nMoved 1 group to kcoord.\n$`},
		"many": {server: server{groups: 5000}, want: `\(1\) Cost: no rebalance.\ng0: moved.*\ng1: moved(?s:.*)\nMoved 5000 groups to kcoord.\n$`},
		"json": {server: server{groups: 2}, output: "json", want: `^\{"moves":.*"planned".*\n\{"moves":.*"g1","status":"moved".*\n$`},
		"refusal": {
			server: server{groups: 2, hasBad: true}, code: 3,
			want: `bad\\n .* refused \(1\)(?s:.*)Refused: member \\x1b(?s:.*)Moved 2 groups to kcoord.\nkcoord: cannot move group "bad\\n": member \\x1b`,
		},
		"no match":    {code: 2, want: `^kcoord: no group matches`},
		"broker down": {server: server{groups: 1, brokerUnknown: "no answer"}, code: 1, want: `^kcoord: nothing was changed, .*: no answer\n$`},
		"failover": {
			server: server{groups: 3, afterFirst: func(context.Context) error { return status.Error(codes.Unavailable, "") }}, code: 1,
			want: `Moved 1 group to kcoord.\nkcoord: kcoord stopped or lost its leader, with 2 groups left: `,
		},
		"interrupt": {
			server: server{groups: 3, afterFirst: func(ctx context.Context) error { interrupt(errors.New("interrupted")); <-ctx.Done(); return nil }},
			code:   1, isInterrupted: true, want: `kcoord: interrupted, with \d groups left: kcoord finishes or undoes`,
		},
	} {
		ctx := t.Context()
		if c.isInterrupted {
			ctx = interrupted
		}
		if code, text := c.run(ctx, t, (&Take{Flags: allGroups}).Run, c.output); code != c.code || !regexp.MustCompile(c.want).Match(text) {
			t.Errorf("%s: exit code %d, and this output:\n%.2000s", name, code, text)
		}
	}
}

func TestGiveBackWarnsIfTheBrokersListIsIncomplete(t *testing.T) {
	s := server{groups: 1, brokerUnknown: "no answer"}
	code, text := s.run(t.Context(), t, (&GiveBack{Flags: allGroups}).Run, "")
	if code != 0 || !regexp.MustCompile(`^kcoord: warning: .*copies of deleted groups.*: no answer\n`).Match(text) {
		t.Errorf("exit code %d, and this output:\n%s", code, text)
	}
}

func TestForcedTake(t *testing.T) {
	s := server{groups: 1, hasBad: true}
	for _, change := range []cli.ChangeFlags{{Yes: true}, {DryRun: true}} {
		for force, want := range map[bool]int{false: 3, true: 0} {
			take := &Take{Flags: Flags{Patterns: allGroups.Patterns, ChangeFlags: change}, Force: force}
			if code, text := s.run(t.Context(), t, take.Run, ""); code != want {
				t.Errorf("%+v: exit code %d, and this output:\n%s", take, code, text)
			}
		}
	}
}

func TestTakeOfAllNames(t *testing.T) {
	planned := &adminpb.NewNamesReport{Status: "planned"}
	yes := cli.ChangeFlags{Yes: true}
	succeed := func(*server) error { return nil }
	for name, c := range map[string]struct {
		server
		change       cli.ChangeFlags
		output, want string
		code         int
	}{
		"no group": {
			server: server{newNames: planned, handOver: succeed}, change: yes,
			want: `^No existing group needs to move.\nNew groups will go to kcoord.\nNew groups now go to kcoord.\n$`,
		},
		"a group appears meanwhile": {
			server: server{groups: 1, newNames: planned, handOver: func(s *server) error { s.groups++; return nil }}, change: yes,
			want: `New groups now go to kcoord.\ng0: copying\ng0: moved.*\ng1: copying\ng1: moved.*\nMoved 2 groups to kcoord.\n$`,
		},
		"dry run":     {server: server{newNames: planned}, change: cli.ChangeFlags{DryRun: true}, want: `will go to kcoord.\nNothing was changed.\n$`},
		"unconfirmed": {server: server{groups: 1, newNames: planned}, want: `To hand new groups to kcoord and move 1 group to kcoord, add --yes.\n$`},
		"json": {
			server: server{newNames: planned, handOver: succeed}, change: yes, output: "json",
			want: `^\{"moves":\[\],"new_names":\{"status":"planned".*\n\{"moves":\[\],"new_names":\{"status":"moved".*\n$`,
		},
		"refused": {
			server: server{newNames: &adminpb.NewNamesReport{Status: "refused", Detail: "no sidecar"}}, change: yes, code: 3,
			want: `Refused for new groups: no sidecar.\nkcoord: cannot hand new groups to kcoord: no sidecar\n$`,
		},
		"setting": {
			server: server{newNames: &adminpb.NewNamesReport{Status: "unchanged", HasBrokerPattern: true}}, change: yes,
			want: `^kcoord: warning: new groups that match broker.groups still stay .*\nThere is nothing to move.\n$`,
		},
		"before the ids": {server: server{newNames: planned, txnsAtBroker: true}, want: `^kcoord: warning: .*first run kcoord txns take '\.\*'\n`},
		"old leader":     {server: server{groups: 1}, change: yes, want: `^kcoord: warning: .*only the setting broker.groups (?s:.*)Moved 1 group`},
		"failover": {
			server: server{groups: 1, newNames: planned, handOver: func(*server) error { return status.Error(codes.Unavailable, "") }}, change: yes, code: 1,
			want: `will go to kcoord.\nkcoord: kcoord stopped or lost its leader, so it is unknown who gets new groups: run the command again\n$`,
		},
		"the second list fails": {
			server: server{groups: 1, newNames: planned, handOver: func(s *server) error { s.brokerUnknown = "no answer"; return nil }}, change: yes, code: 1,
			want: `\nkcoord: new groups now go to kcoord, but no existing one was moved \(.*no answer\): run the command again\n$`,
		},
	} {
		take := &Take{Flags: Flags{Patterns: []string{".*"}, ChangeFlags: c.change}}
		if code, text := c.run(t.Context(), t, take.Run, c.output); code != c.code || !regexp.MustCompile(c.want).Match(text) {
			t.Errorf("%s: exit code %d, and this output:\n%s", name, code, text)
		}
	}
}
