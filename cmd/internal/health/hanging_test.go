package health

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// partitions answers only FindHanging. A search of all partitions takes half a second.
type partitions struct {
	grpc.ClientConnInterface
	hanging  []*adminpb.HangingTransaction
	searches int
	err      error
	delay    time.Duration
}

func (p *partitions) Invoke(_ context.Context, _ string, req, resp any, _ ...grpc.CallOption) error {
	if len(req.(*adminpb.FindHangingRequest).GetPartitions()) == 0 {
		p.searches++
		time.Sleep(500*time.Millisecond + p.delay)
	}
	resp.(*adminpb.FindHangingResponse).Hanging = p.hanging
	return p.err
}

func TestHangingTransactionIsReportedUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := []*adminpb.HangingTransaction{{Topic: "orders"}}
		p, search := &partitions{}, &HangingSearch{}
		for i, step := range []struct {
			after              time.Duration
			hanging            []*adminpb.HangingTransaction
			problems, searches int
		}{{0, one, 1, 1}, {time.Second, one, 1, 1}, {time.Second, nil, 0, 1}, {time.Minute, nil, 0, 2}, {time.Minute, one, 1, 3}} {
			time.Sleep(step.after)
			p.hanging = step.hanging
			if got := hangingProblems(&answers{hanging: search.get(t.Context(), cli.NewAPI(p), true)}); len(got) != step.problems || p.searches != step.searches {
				t.Errorf("step %d: %v after %d searches", i, got, p.searches)
			}
		}
	})
}

func TestSlowOrFailedSearchIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, search := &partitions{hanging: []*adminpb.HangingTransaction{{Topic: "orders"}}, delay: 2 * time.Second}, &HangingSearch{}
		expect := func(found int, failure string) {
			t.Helper()
			if got := search.get(t.Context(), cli.NewAPI(p), true); len(got.found) != found || got.failure != failure {
				t.Errorf("got %v, want %d and %q", got, found, failure)
			}
		}
		expect(0, "the search still runs")
		time.Sleep(time.Minute)
		expect(1, "")
		p.err = grpcstatus.Error(codes.NotFound, "the topic was deleted")
		expect(0, "")
		time.Sleep(maxSearchPause)
		p.err, p.delay = grpcstatus.Error(codes.Unavailable, "no broker"), 0
		expect(1, "no broker")
	})
}
