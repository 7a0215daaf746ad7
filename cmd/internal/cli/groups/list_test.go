package groups

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

type fixedList struct {
	adminpb.UnimplementedGroupsServer
	resp *adminpb.ListGroupsResponse
}

// ListGroups looks for hidden groups only together with the lag, as the server does.
func (f fixedList) ListGroups(_ context.Context, req *adminpb.ListGroupsRequest) (*adminpb.ListGroupsResponse, error) {
	if !req.GetLag() {
		return &adminpb.ListGroupsResponse{}, nil
	}
	return f.resp, nil
}

func (fixedList) DescribeGroups(context.Context, *adminpb.DescribeGroupsRequest) (*adminpb.DescribeGroupsResponse, error) {
	return &adminpb.DescribeGroupsResponse{}, nil
}

type runner interface {
	Run(context.Context, *cli.AdminFlags) error
}

// runList returns what the command writes to stderr, and its error.
func runList(t *testing.T, command runner, resp *adminpb.ListGroupsResponse) (string, error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	adminpb.RegisterGroupsServer(server, fixedList{resp: resp})
	go server.Serve(l)
	defer server.Stop()
	defer func(was *os.File) { os.Stderr = was }(os.Stderr)
	if os.Stderr, err = os.Create(filepath.Join(t.TempDir(), "stderr")); err != nil {
		t.Fatal(err)
	}
	defer os.Stderr.Close()
	runErr := command.Run(t.Context(), &cli.AdminFlags{Admin: l.Addr().String(), Output: "table"})
	written, err := os.ReadFile(os.Stderr.Name())
	if err != nil {
		t.Fatal(err)
	}
	return string(written), runErr
}

func TestListNamesTheProblemOfTheWatcher(t *testing.T) {
	const problem = "kcoord is 40s behind in __consumer_offsets"
	if stderr, err := runList(t, &listCommand{}, &adminpb.ListGroupsResponse{OffsetsUnknown: problem}); err != nil || strings.Count(stderr, problem) != 1 {
		t.Errorf("%q, %v", stderr, err)
	}
}

func TestWarningOfHiddenGroups(t *testing.T) {
	const problem = "kcoord's account may not describe some groups"
	for _, command := range []runner{&listCommand{}, &describeCommand{All: true}} {
		some := &adminpb.ListGroupsResponse{BrokerUnknown: problem, Groups: []*adminpb.ListedGroup{{Group: "billing"}}}
		if stderr, err := runList(t, command, some); err != nil || strings.Count(stderr, problem) != 1 {
			t.Errorf("%T: %q, %v", command, stderr, err)
		}
		if _, err := runList(t, command, &adminpb.ListGroupsResponse{BrokerUnknown: problem}); err == nil || !strings.Contains(err.Error(), problem) {
			t.Errorf("%T: an empty list gives the error %v", command, err)
		}
	}
}
