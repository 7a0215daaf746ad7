package txns

import (
	"context"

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
		records := map[string][]*adminpb.UnreadableRecord{}
		for _, q := range resp.GetTransactions() {
			records[q.GetTransactionalId()] = []*adminpb.UnreadableRecord{q.GetRecord()}
		}
		return a.PrintQuarantined(resp, "transactional id", records)
	})
}
