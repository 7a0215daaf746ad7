package groups

import (
	"context"
	"fmt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

type quarantinedCommand struct{}

// Run lists the groups in quarantine.
func (quarantinedCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListQuarantined(ctx, &adminpb.ListQuarantinedRequest{})
		if err != nil {
			return err
		}
		if a.IsData() {
			return a.PrintData(resp)
		}
		if len(resp.GetGroups()) == 0 {
			fmt.Println("no group is in quarantine")
		}
		for _, q := range resp.GetGroups() {
			a.PrintUnreadable(q.GetGroup(), q.GetRecords()...)
		}
		return nil
	})
}
