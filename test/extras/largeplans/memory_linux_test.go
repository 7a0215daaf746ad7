//go:build full

package largeplans

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const partitions, limitMB = 1_000_000, 500

func TestMain(m *testing.M) { rig.Main(m) }

func TestSavedPlans(t *testing.T) {
	api := startAPI(t)
	for name, f := range map[string]struct{ head, change, separator, tail string }{
		"plan.yaml": {"group: g\nchanges:\n", "  - topic: orders-%d\n    partition: %d\n    current: 1234567\n    new: 7654321", "\n", "\n"},
		"plan.json": {`{"group":"g","changes":[`, `{"topic":"orders-%d","partition":%d,"current":1234567,"new":7654321}`, ",", "]}"},
	} {
		file, err := os.Create(filepath.Join(t.TempDir(), name))
		rig.Check(t, err)
		w, before := bufio.NewWriter(file), f.head
		for i := range partitions {
			fmt.Fprintf(w, before+f.change, i/100, i%100)
			before = f.separator
		}
		fmt.Fprint(w, f.tail)
		rig.Check(t, w.Flush())
		rig.Check(t, file.Close())

		peak := run(t, "offsets", "apply", file.Name(), "--yes", "--admin", api.address)
		t.Logf("%s: %d MB", name, peak)
		if applied := api.applied.Swap(0); applied != partitions || peak == 0 || peak > limitMB {
			t.Errorf("%s: applied %d changes with %d MB, want %d with at most %d MB", name, applied, peak, partitions, limitMB)
		}
	}
}

// fakeAPI accepts every plan, because no broker of the tests can have a million partitions.
type fakeAPI struct {
	adminpb.UnimplementedOffsetsServer
	adminpb.UnimplementedGroupsServer
	address string
	applied atomic.Int64
}

func startAPI(t *testing.T) *fakeAPI {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	rig.Check(t, err)
	api, s := &fakeAPI{address: l.Addr().String()}, grpc.NewServer(grpc.MaxRecvMsgSize(admin.MaxMessage))
	adminpb.RegisterOffsetsServer(s, api)
	adminpb.RegisterGroupsServer(s, api)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	return api
}

func (*fakeAPI) DescribeGroups(context.Context, *adminpb.DescribeGroupsRequest) (*adminpb.DescribeGroupsResponse, error) {
	return &adminpb.DescribeGroupsResponse{}, nil
}

func (*fakeAPI) CheckOffsets(context.Context, *adminpb.CheckOffsetsRequest) (*adminpb.CheckOffsetsResponse, error) {
	return &adminpb.CheckOffsetsResponse{}, nil
}

func (f *fakeAPI) ApplyOffsets(_ context.Context, plan *adminpb.OffsetsPlan) (*adminpb.ApplyOffsetsResponse, error) {
	f.applied.Add(int64(len(plan.GetChanges())))
	return &adminpb.ApplyOffsetsResponse{}, nil
}

// run runs a command, and returns its highest resident memory in MB.
func run(t *testing.T, args ...string) (peak int) {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), rig.Executable(t), args...)
	cmd.Stderr = &stderr
	rig.Check(t, cmd.Start())
	// The rusage of a child includes the memory of this process. So read the peak until the child has exited.
	tick := time.Tick(5 * time.Millisecond)
	for now := peakMB(cmd.Process.Pid); now > 0; now = peakMB(cmd.Process.Pid) {
		peak = now
		<-tick
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%s: %v: %.2000s", args, err, &stderr)
	}
	return peak
}

// peakMB returns the highest resident memory of a process, or 0 if it has exited.
func peakMB(pid int) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib int
	_, _ = fmt.Sscan(rest, &kib)
	return (kib*1024 + 999_999) / 1_000_000
}
