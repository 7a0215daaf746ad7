package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// firstThree refuses the plans of the groups "0" and "2". It answers only when three plans have arrived.
type firstThree struct {
	adminpb.UnimplementedOffsetsServer
	arrived sync.WaitGroup
}

func (s *firstThree) ApplyOffsets(_ context.Context, plan *adminpb.OffsetsPlan) (*adminpb.ApplyOffsetsResponse, error) {
	s.arrived.Done()
	if s.arrived.Wait(); plan.GetGroup() != "1" {
		return nil, status.Error(codes.FailedPrecondition, "refused")
	}
	return &adminpb.ApplyOffsetsResponse{MirrorProblem: "down"}, nil
}

func TestApplyPlansNamesThoseInFlight(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, offsets := grpc.NewServer(), &firstThree{}
	offsets.arrived.Add(3)
	adminpb.RegisterOffsetsServer(server, offsets)
	go server.Serve(l)
	defer server.Stop()
	warnings, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer func(stderr *os.File) { os.Stderr = stderr; warnings.Close() }(os.Stderr)
	os.Stderr = warnings

	var plans []*adminpb.OffsetsPlan
	for i := range 3 * itemsPerCall {
		plans = append(plans, &adminpb.OffsetsPlan{Group: fmt.Sprint(i)})
	}
	var notes []string
	err = ApplyPlans(t.Context(), &AdminFlags{Admin: l.Addr().String()}, plans, func(note string) error {
		notes = append(notes, note)
		return nil
	})
	warned, _ := os.ReadFile(warnings.Name())
	got := fmt.Sprintf("%s\n%s%v", notes, warned, err)
	for _, want := range []string{
		"[Applied to group 1.]", `group "1" was already in flight, and was applied`, `the old offsets of group "1"`,
		`group "2" was already in flight, and failed too: refused`, `applied 1 of 300 plans, and stopped at group "0": refused`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the output lacks %q:\n%s", want, got)
		}
	}
}
