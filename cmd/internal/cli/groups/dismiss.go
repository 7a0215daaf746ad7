package groups

import (
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

type dismissCommand struct {
	Groups    []string `arg:"" optional:"" name:"group" help:"Group ids."`
	Pattern   []string `xor:"groups" sep:"none" placeholder:"REGEXP" help:"Select the groups whose id matches this regular expression (RE2) completely. May be repeated."`
	AllGroups bool     `xor:"groups" help:"Select all groups."`
	Event     string   `placeholder:"TIME" help:"Dismiss only the accident at this time, and those that the same command has caused in other selected groups."`
	cli.ChangeFlags
}

// Run shows the accidents of the selected groups, such as an offset reset by another tool. It then dismisses them, so that kcoord
// no longer reports them as problems.
func (d *dismissCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if (len(d.Groups) > 0) == (len(d.Pattern) > 0 || d.AllGroups) {
		return usererror.Errorf("either name the groups, or select them with --pattern or --all-groups")
	}
	req := &adminpb.PlanDismissalRequest{Groups: d.Groups, Patterns: d.Pattern}
	if d.Event != "" {
		at, err := cli.ParsePast("--event", d.Event, time.Now())
		if err != nil {
			return err
		}
		req.EventMs = at
	}
	var plan *adminpb.DismissalPlan
	err := a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		plan, err = api.PlanDismissal(ctx, req)
		return err
	})
	if err != nil {
		return err
	}
	t := table.New("GROUP", "FINDING", "TIME", "ACCIDENT")
	for _, accident := range plan.GetAccidents() {
		t.Row(accident.GetGroup(), accident.GetKind(), cli.FormatTime(accident.GetAtMs()), "The group "+accident.GetText())
	}
	if err := a.Print(plan, t, "No selected group has such an accident, so nothing was changed."); err != nil {
		return err
	}
	for _, id := range d.Groups {
		if !slices.ContainsFunc(plan.GetAccidents(), func(accident *adminpb.Accident) bool { return accident.GetGroup() == id }) {
			return usererror.Errorf("group %q has no such accident to dismiss, so nothing was dismissed: kcoord groups describe shows its findings and their next commands", id)
		}
	}
	if t.Len() == 0 {
		return nil
	}
	accidents := table.Count(int64(t.Len()), "accident")
	if ok, err := d.Confirm(ctx, a, "dismiss "+accidents); !ok {
		return err
	}
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		_, err := api.ApplyDismissal(ctx, plan)
		return err
	})
	if err != nil {
		return err
	}
	return a.PrintNote("Dismissed " + accidents + ". No offset has changed, and an undo remains possible.")
}
