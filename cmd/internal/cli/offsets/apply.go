package offsets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

type applyCommand struct {
	File string `arg:"" placeholder:"FILE" help:"File with the plan, or - for stdin."`
	cli.ChangeFlags
}

// Run applies a plan from a file. kcoord refuses the plan if the group has changed since the plan was made.
func (f *applyCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	in := io.Reader(os.Stdin)
	if f.File != "-" {
		file, err := os.Open(f.File)
		if err != nil {
			return usererror.Mark(err)
		}
		defer file.Close()
		in = file
	}
	raw, err := io.ReadAll(in)
	if err != nil {
		return usererror.Mark(err)
	}
	plan := &adminpb.OffsetsPlan{}
	if err := cli.ReadData(raw, plan); err != nil {
		return usererror.Errorf("%s is not a plan in JSON or YAML (create one with kcoord offsets reset -o json): %w", f.File, err)
	}
	return applyPlan(ctx, a, plan, &f.ChangeFlags)
}

// planAndApply asks kcoord for a plan and then applies it.
func planAndApply(ctx context.Context, a *cli.AdminFlags, req *adminpb.PlanOffsetsRequest, f *cli.ChangeFlags) error {
	var plan *adminpb.OffsetsPlan
	err := a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		plan, err = api.PlanOffsets(ctx, req)
		return err
	})
	if err != nil {
		return err
	}
	return applyPlan(ctx, a, plan, f)
}

// applyPlan prints a plan, and applies it if that is confirmed.
func applyPlan(ctx context.Context, a *cli.AdminFlags, plan *adminpb.OffsetsPlan, f *cli.ChangeFlags) error {
	if err := printPlan(a, plan); err != nil {
		return err
	}
	if len(plan.GetChanges()) == 0 {
		return usererror.Mark(errors.New("the plan is empty: nothing was changed"))
	}
	if ok, err := f.Confirm(ctx, a, "apply the plan"); !ok {
		return err
	}
	err := a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		_, err := api.ApplyOffsets(ctx, plan)
		return err
	})
	if err != nil {
		return err
	}
	return a.PrintNote(fmt.Sprintf("Applied to group %s.", table.Plain(plan.GetGroup())))
}

func printPlan(a *cli.AdminFlags, plan *adminpb.OffsetsPlan) error {
	if a.IsData() {
		return a.PrintData(plan)
	}
	fmt.Printf("Plan for group %s:\n", table.Plain(plan.GetGroup()))
	hasNotes := false
	for _, c := range plan.GetChanges() {
		hasNotes = hasNotes || c.GetNote() != ""
	}
	header := []string{"TOPIC", ">PARTITION", ">CURRENT-OFFSET", ">NEW-OFFSET"}
	if hasNotes {
		header = append(header, "NOTE")
	}
	t := table.New(header...)
	for _, c := range plan.GetChanges() {
		to := "delete"
		if c.New != nil {
			to = cli.FormatOptional(c.New)
		}
		t.Row(c.GetTopic(), strconv.Itoa(int(c.GetPartition())), cli.FormatOptional(c.Current), to, c.GetNote())
	}
	return a.PrintTable(t, "no changes")
}
