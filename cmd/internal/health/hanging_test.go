package health

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// partitions answers only FindHanging. A search of all partitions takes half a second.
type partitions struct {
	grpc.ClientConnInterface
	hanging  []*adminpb.HangingTransaction
	searches int
}

func (p *partitions) Invoke(_ context.Context, _ string, req, resp any, _ ...grpc.CallOption) error {
	if len(req.(*adminpb.FindHangingRequest).GetPartitions()) == 0 {
		p.searches++
		time.Sleep(500 * time.Millisecond)
	}
	resp.(*adminpb.FindHangingResponse).Hanging = p.hanging
	return nil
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
