package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// planServer answers only when the awaited plans have arrived.
type planServer struct {
	adminpb.UnimplementedOffsetsServer
	arrived  sync.WaitGroup
	received atomic.Int32
	answer   func(group string) error
}

func (s *planServer) ApplyOffsets(_ context.Context, plan *adminpb.OffsetsPlan) (*adminpb.ApplyOffsetsResponse, error) {
	s.received.Add(1)
	s.arrived.Done()
	s.arrived.Wait()
	return &adminpb.ApplyOffsetsResponse{MirrorProblem: "down"}, s.answer(plan.GetGroup())
}

// applyAt applies 300 plans, so three can be in flight. It returns all output.
func applyAt(ctx context.Context, t *testing.T, s *planServer, reason string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	adminpb.RegisterOffsetsServer(server, s)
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
		plans = append(plans, &adminpb.OffsetsPlan{Group: fmt.Sprint(i), Reason: &reason})
	}
	var notes []string
	err = ApplyPlans(ctx, &AdminFlags{Admin: l.Addr().String()}, plans, func(note string) error {
		notes = append(notes, note)
		return nil
	})
	warned, _ := os.ReadFile(warnings.Name())
	return fmt.Sprintf("%s\n%s%v", notes, warned, err)
}

func TestApplyPlansTellsEachOutcome(t *testing.T) {
	refused, lost := status.Error(codes.FailedPrecondition, "refused"), status.Error(codes.Unavailable, "lost")
	for name, c := range map[string]struct {
		answers    map[string]error // of the plans that are sent
		size       int
		interrupts bool
		want       []string
	}{
		"refusals": {answers: map[string]error{"0": refused, "1": nil, "2": refused}, want: []string{
			"[Applied to group 1.]", `group "1" was already in flight, and was applied`, `the old offsets of group "1"`,
			`group "2" was already in flight, and failed too: refused`, `applied 1 of 300 plans, and stopped at group "0": refused`,
		}},
		"unknown outcomes": {answers: map[string]error{"0": lost, "1": lost, "2": refused}, want: []string{
			`group "1" was already in flight, and may have been applied`, `at least 0 of 300 plans, and stopped at group "0", whose plan may have been applied too: lost`,
		}},
		"an interrupt": {answers: map[string]error{"0": nil, "1": nil, "2": nil}, interrupts: true, want: []string{
			"[Applied to group 0. Applied to group 1. Applied to group 2.]", "waiting for the plans in flight",
			`applied 3 of 300 plans, and stopped at group "3": the command was interrupted`,
		}},
		"large plans": {answers: map[string]error{"0": refused}, size: smallPlan, want: []string{"[]\nrefused"}},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			s := &planServer{answer: func(group string) error {
				if c.interrupts {
					interrupt()
				}
				return c.answers[group]
			}}
			s.arrived.Add(len(c.answers))
			got := applyAt(ctx, t, s, strings.Repeat("x", c.size))
			for _, want := range c.want {
				if !strings.Contains(got, want) {
					t.Errorf("the output lacks %q:\n%s", want, got)
				}
			}
			if n := int(s.received.Load()); n != len(c.answers) {
				t.Errorf("%d plans were sent, want %d", n, len(c.answers))
			}
		})
	}
}
