package txns

import (
	"context"
	"fmt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

type quarantinedCommand struct{}

// Run lists the transactional ids in quarantine.
func (quarantinedCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListQuarantinedTransactions(ctx, &adminpb.ListQuarantinedTransactionsRequest{})
		if err != nil {
			return err
		}
		if a.IsData() {
			return a.PrintData(resp)
		}
		if len(resp.GetTransactions()) == 0 {
			fmt.Println("no transactional id is in quarantine")
		}
		for _, q := range resp.GetTransactions() {
			a.PrintUnreadable(q.GetTransactionalId(), q.GetRecord())
		}
		return nil
	})
}
