package groups

import (
	"context"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

type quarantinedCommand struct{}

// Run lists the groups that kcoord has put in quarantine because they have an unreadable record.
func (quarantinedCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListQuarantined(ctx, &adminpb.ListQuarantinedRequest{})
		if err != nil {
			return err
		}
		records := map[string][]*adminpb.UnreadableRecord{}
		for _, q := range resp.GetGroups() {
			records[q.GetGroup()] = q.GetRecords()
		}
		return a.PrintQuarantined(resp, "group", records)
	})
}
