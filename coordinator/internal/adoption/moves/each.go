package moves

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"
)

// each calls work for all jobs, with some of them at the same time. After the first error, or the end of the context, no
// further job begins.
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
