package txns

import (
	"context"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

type commitCommand struct {
	Topic         string `required:"" placeholder:"TOPIC" help:"Topic of the hanging transaction, as printed by kcoord txns find-hanging."`
	Partition     int32  `required:"" placeholder:"P" help:"Partition of the hanging transaction."`
	ProducerID    int64  `required:"" placeholder:"ID" help:"Producer id of the transaction."`
	ProducerEpoch int32  `required:"" placeholder:"EPOCH" help:"Producer epoch of the transaction."`
	cli.ChangeFlags
}

// Run shows a hanging transaction and commits exactly this one.
func (c *commitCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	plan, err := planAbort(ctx, a, &adminpb.PlanAbortRequest{Topic: c.Topic, Partition: c.Partition, ProducerId: &c.ProducerID, ProducerEpoch: &c.ProducerEpoch})
	if err != nil {
		return err
	}
	plan.Note = "read_committed consumers get its records in this partition; other partitions and offsets do not change"
	if err := printTxnPlan(a, plan, "commit"); err != nil {
		return err
	}
	if ok, err := c.Confirm(ctx, a, "commit the transaction"); !ok {
		return err
	}
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		_, err := api.CommitHanging(ctx, &adminpb.CommitHangingRequest{Plan: plan})
		return err
	})
	if err != nil {
		return err
	}
	return a.PrintNote("Committed.")
}
