package txns

import (
	"context"
	"fmt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/table"
)

type explainCommand struct {
	ID string `arg:"" help:"Transactional id."`
}

// Run prints the transactional id and the events of its producers.
func (e *explainCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ExplainTransaction(ctx, &adminpb.ExplainTransactionRequest{TransactionalId: e.ID})
		if err != nil {
			return err
		}
		if a.IsData() {
			return a.PrintData(resp)
		}
		if err := describeTransaction(a, resp.GetTransaction()); err != nil {
			return err
		}
		fmt.Println()
		if len(resp.GetEvents()) == 0 {
			fmt.Println("No events since kcoord started.")
		}
		for _, ev := range resp.GetEvents() {
			fmt.Printf("%s  %s\n  %s\n", cli.FormatTime(ev.GetAtMs()), ev.GetRule(), table.Plain(ev.GetWords()))
		}
		return nil
	})
}
