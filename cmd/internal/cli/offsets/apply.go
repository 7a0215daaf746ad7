package offsets

import (
	"context"
	"io"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

type applyCommand struct {
	File string `arg:"" placeholder:"FILE" help:"File with the plan, or - for stdin."`
	cli.ChangeFlags
}

// Run applies a plan from a file. kcoord refuses the plan if the group has changed since the plan was made.
func (f *applyCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	var plan *adminpb.OffsetsPlan
	err := readText(f.File, " is not a plan that kcoord can apply", planLimit, func(text io.Reader) (err error) {
		plan, err = parsePlan(text)
		return err
	})
	if err != nil {
		return err
	}
	return cli.ApplySaved(ctx, a, &f.ChangeFlags, plan)
}

func askPlan(ctx context.Context, api cli.API, req *adminpb.PlanOffsetsRequest) (*adminpb.OffsetsPlan, error) {
	ctx, cancel := context.WithTimeout(ctx, cli.CallTimeout)
	defer cancel()
	req.AllowOffline, req.RefuseFuture, req.Broker = true, true, true
	return api.PlanOffsets(ctx, req)
}

// planAndApply asks kcoord for a plan and then applies it.
func planAndApply(ctx context.Context, a *cli.AdminFlags, req *adminpb.PlanOffsetsRequest, f *cli.ChangeFlags) error {
	req.AllowMembers = f.DryRun
	var plan *adminpb.OffsetsPlan
	err := a.StreamAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		plan, err = askPlan(ctx, api, req)
		return err
	})
	if err != nil {
		return err
	}
	return cli.ConfirmAndApply(ctx, a, f, plan)
}
