package main

import (
	"context"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

type configReloadCommand struct{ cli.AdminFlags }

// Run makes one node reload its settings, and prints the outcome.
func (r *configReloadCommand) Run(ctx context.Context) error {
	return r.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ReloadSettings(ctx, &adminpb.ReloadSettingsRequest{})
		if err != nil {
			return err
		}
		cli.PrintWarnings(resp.GetWarnings())
		t := table.New("KEY", "OLD", "NEW", "IN-EFFECT")
		for _, c := range resp.GetChanges() {
			inEffect := "now"
			if c.GetNeedsRestart() {
				inEffect = "after a restart"
			}
			t.Row(c.GetKey(), c.GetOldValue(), c.GetNewValue(), inEffect)
		}
		unchanged := "No setting has changed in the files with which kcoord was started."
		if len(resp.GetErrors()) > 0 {
			unchanged = "kcoord keeps its current settings."
		}
		if err := r.Print(resp, t, unchanged); err != nil || len(resp.GetErrors()) == 0 {
			return err
		}
		return usererror.Errorf("%s", strings.Join(resp.GetErrors(), "; "))
	})
}
