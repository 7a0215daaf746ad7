package txns

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

type abortCommand struct {
	ID            string `arg:"" optional:"" help:"Transactional id. Omit it to abort a hanging transaction."`
	Topic         string `placeholder:"TOPIC" help:"Topic of the hanging transaction, as printed by kcoord txns find-hanging."`
	Partition     int32  `placeholder:"P" help:"Partition of the hanging transaction."`
	ProducerID    *int64 `placeholder:"ID" help:"Producer id of the transaction. Required for a hanging transaction."`
	ProducerEpoch *int32 `placeholder:"EPOCH" help:"Producer epoch of the transaction. Required with --producer-id."`
	cli.ChangeFlags
}

// Run shows a transaction and aborts exactly this one.
func (c *abortCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if (c.ID == "") == (c.Topic == "") {
		return usererror.Mark(errors.New("name either a transactional id, or a hanging transaction with --topic, --partition, --producer-id and --producer-epoch as kcoord txns find-hanging prints them"))
	}
	req := &adminpb.PlanAbortRequest{TransactionalId: c.ID, Topic: c.Topic, Partition: c.Partition, ProducerId: c.ProducerID, ProducerEpoch: c.ProducerEpoch}
	plan, err := planAbort(ctx, a, req)
	if err != nil {
		return err
	}
	if err := printTxnPlan(a, plan, "abort"); err != nil {
		return err
	}
	if ok, err := c.Confirm(ctx, a, "abort the transaction"); !ok {
		return err
	}
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		_, err := api.ApplyAbort(ctx, plan)
		return err
	})
	if err != nil {
		return err
	}
	return a.PrintNote("Aborted.")
}

func planAbort(ctx context.Context, a *cli.AdminFlags, req *adminpb.PlanAbortRequest) (plan *adminpb.AbortPlan, err error) {
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		plan, err = api.PlanAbort(ctx, req)
		return err
	})
	return plan, err
}

func printTxnPlan(a *cli.AdminFlags, plan *adminpb.AbortPlan, action string) error {
	if a.IsData() {
		return a.PrintData(plan)
	}
	name := "Hanging transaction"
	if plan.GetTransactionalId() != "" {
		name = fmt.Sprintf("Transaction of %s: %s", table.Plain(plan.GetTransactionalId()), plan.GetState())
	}
	fmt.Printf("%s, producer %s", name, formatProducer(plan.GetProducerId(), plan.GetProducerEpoch()))
	if plan.StartedMs != nil {
		fmt.Printf(", since %s", cli.FormatTime(plan.GetStartedMs()))
	}
	if plan.GetTransactionalId() == "" {
		fmt.Printf(", from offset %d", plan.GetStartOffset())
	}
	fmt.Println()
	if len(plan.GetPartitions()) > 0 {
		if err := a.PrintTable(partitionTable(plan.GetPartitions()), ""); err != nil {
			return err
		}
	}
	if len(plan.GetGroups()) > 0 {
		fmt.Printf("It contains offsets of these groups: %s\n", table.Plain(strings.Join(plan.GetGroups(), ", ")))
	}
	fmt.Printf("Effect of the %s: %s.\n", action, table.Plain(plan.GetNote()))
	return nil
}
