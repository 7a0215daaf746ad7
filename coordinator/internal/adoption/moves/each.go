package moves

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"
)

// each calls work for all jobs, and runs up to atOnce of them at a time. No further job begins after the first error, or once the
// context has ended.
func each[Job any](ctx context.Context, jobs []Job, atOnce int, work func(context.Context, Job) error) error {
	workers, working := errgroup.WithContext(ctx)
	workers.SetLimit(atOnce)
	for _, job := range jobs {
		workers.Go(func() error {
			if err := working.Err(); err != nil {
				return err
			}
			return work(working, job)
		})
	}
	return cmp.Or(workers.Wait(), ctx.Err())
}
