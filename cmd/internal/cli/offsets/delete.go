package offsets

import (
	"context"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

type deleteCommand struct {
	Group string `arg:"" help:"Group id."`
	topicFlags
	cli.ChangeFlags
}

// Run plans the deletion of offsets and deletes them.
func (d *deleteCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	partitions, err := d.partitions()
	if err != nil {
		return err
	}
	return planAndApply(ctx, a, &adminpb.PlanOffsetsRequest{Group: d.Group, Partitions: partitions, Target: &adminpb.PlanOffsetsRequest_Delete{Delete: true}}, &d.ChangeFlags)
}
