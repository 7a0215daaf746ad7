package txns

import (
	"context"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

type commitCommand struct {
	target
	cli.ChangeFlags
}

// Run shows a transaction, and then commits exactly the transaction that it has shown.
func (c *commitCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if err := c.check(); err != nil {
		return err
	}
	plan, err := c.planCommit(ctx, a)
	if err != nil {
		return err
	}
	if err := printTxnPlan(a, plan, "commit"); err != nil {
		return err
	}
	if ok, err := c.Confirm(ctx, a, "commit the transaction"); !ok {
		return err
	}
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		if c.Topic != "" {
			_, err = api.CommitHanging(ctx, &adminpb.CommitHangingRequest{Plan: plan})
		} else {
			_, err = api.ApplyCommit(ctx, plan)
		}
		return err
	})
	if err != nil {
		return err
	}
	return a.PrintNote("Committed.")
}

func (t *target) planCommit(ctx context.Context, a *cli.AdminFlags) (plan *adminpb.AbortPlan, err error) {
	if t.Topic != "" {
		if plan, err = t.planAbort(ctx, a); err == nil {
			plan.Note = "read_committed consumers get its records in this partition; other partitions and offsets do not change"
		}
		return plan, err
	}
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		plan, err = api.PlanCommit(ctx, &adminpb.PlanCommitRequest{TransactionalId: t.ID, ProducerId: t.ProducerID, ProducerEpoch: t.ProducerEpoch})
		return err
	})
	return plan, err
}
