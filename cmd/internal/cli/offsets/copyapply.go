package offsets

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

const (
	// groupsAtOnce is the number of groups that are copied concurrently. The receiving kcoord or broker can then make several
	// groups durable with one disk sync.
	groupsAtOnce = 64
	// changesAtOnce limits the offset changes that are in flight at once. That bounds the memory that the target of the copy
	// needs, and the duration of each call.
	changesAtOnce = 50_000
	// maxUnavailable is how many groups must fail with the gRPC code Unavailable before a copy gives up, because the receiving
	// server seems to be gone. One failure is not enough, because a single group can be unavailable while the server works.
	maxUnavailable = 100
)

// applyCopies calls apply for each group with changes. If one fails, the others are still copied. It returns the copied
// groups, and the errors in the order of the groups.
func applyCopies(ctx context.Context, a *cli.AdminFlags, stage string, copies []groupCopy, apply func(*adminpb.OffsetsPlan) error) (copied []groupCopy, errs []error) {
	progress := cli.NewProgress()
	defer progress.Clear()
	progress.Begin(stage, int64(len(copies)))
	var mu sync.Mutex
	unavailable := 0
	results := make([]error, len(copies))
	var calls errgroup.Group
	calls.SetLimit(groupsAtOnce)
	inFlight := semaphore.NewWeighted(changesAtOnce)
	for i, c := range copies {
		changes := int64(min(len(c.plan.GetChanges()), changesAtOnce))
		_ = inFlight.Acquire(context.WithoutCancel(ctx), changes) // cannot fail, because it ignores cancellation; it cannot hang either, because running calls release the semaphore when ctx ends
		calls.Go(func() error {
			defer inFlight.Release(changes)
			mu.Lock()
			isOver := unavailable >= maxUnavailable || ctx.Err() != nil
			mu.Unlock()
			switch {
			case len(c.plan.GetChanges()) == 0:
			case isOver:
				results[i] = context.Canceled
			default:
				results[i] = apply(c.plan)
			}
			mu.Lock()
			defer mu.Unlock()
			progress.Add(1)
			if status.Code(results[i]) == codes.Unavailable {
				unavailable++
			}
			return nil
		})
	}
	_ = calls.Wait()

	cause, left := context.Cause(ctx), int64(0)
	for i, err := range results {
		switch code := status.Code(err); {
		case err == nil:
			copied = append(copied, copies[i])
		case code == codes.Unavailable && cause == nil:
			cause = a.ConvertError(err)
			left++
		case code == codes.Unavailable, ctx.Err() != nil, errors.Is(err, context.Canceled):
			left++
		default:
			errs = append(errs, a.ConvertError(err))
		}
	}
	if left > 0 {
		errs = append(errs, fmt.Errorf("%w; run the command again for the remaining %s", cause, table.Count(left, "group")))
	}
	return copied, errs
}
