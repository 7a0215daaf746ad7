package offsets

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// groupsPerRead is how many groups an import or export reads at once. The offsets of these groups are fetched with one request
// per broker.
const groupsPerRead = 100

// comparison compares the offsets in kcoord with those at a running broker or in folders, to plan an import or an export.
type comparison struct {
	a   *cli.AdminFlags
	api cli.API
	// read returns the offsets at the broker or in the folders, in the order of the groups.
	read    func(ctx context.Context, groups []string) ([]groupOffsets, error)
	pending *pendingOffsets // nil unless the import is from a broker

	isExport, overwrite bool
}

// run compares the offsets of each group, and stores the group's plan in its element of copies. If kcoord cannot read a group,
// run stores the error in that element, and continues. It skips an element that already has an error.
func (c comparison) run(ctx context.Context, copies []groupCopy) error {
	progress := cli.NewProgress()
	defer progress.Clear()
	progress.Begin("comparing the offsets", int64(len(copies)))
	for batch := range slices.Chunk(copies, groupsPerRead) {
		var ready []*groupCopy
		for i := range batch {
			if c.pending != nil && batch[i].err == nil {
				batch[i].err = c.pending.await(ctx, batch[i].plan.GetGroup(), progress)
			}
			if batch[i].err == nil {
				ready = append(ready, &batch[i])
			}
		}
		if err := c.compare(ctx, ready); err != nil {
			return err
		}
		progress.Add(int64(len(batch)))
	}
	return nil
}

func (c comparison) compare(ctx context.Context, copies []*groupCopy) error {
	groups := make([]string, len(copies))
	for i, one := range copies {
		groups[i] = one.plan.GetGroup()
	}
	others, err := c.read(ctx, groups)
	if err != nil {
		return err
	}
	var calls errgroup.Group
	calls.SetLimit(groupsAtOnce)
	for i, one := range copies {
		calls.Go(func() error {
			id := groups[i]
			switch own, err := kcoordOffsets(ctx, c.api, id); {
			case err != nil:
				one.err = c.a.ConvertError(err)
			case c.isExport:
				*one = planCopy(id, one.state, own, others[i], c.overwrite)
			default:
				*one = planCopy(id, one.state, others[i], own, c.overwrite)
			}
			return nil
		})
	}
	_ = calls.Wait() // the errors are stored in the copies
	return context.Cause(ctx)
}
