package offsets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/kcoord/kcoord/api/admin"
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
	text, err := readText(f.File)
	if err != nil {
		return err
	}
	plan, err := parsePlan(text)
	if err != nil {
		return usererror.Errorf("%s is not a plan that kcoord can apply: %w", f.File, err)
	}
	if err := checkOwner(ctx, a, plan.GetGroup()); err != nil {
		return err
	}
	return confirmAndApply(ctx, a, &f.ChangeFlags, plan)
}

// checkOwner refuses a group of the broker, because kcoord would take the plan for an import.
func checkOwner(ctx context.Context, a *cli.AdminFlags, group string) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.DescribeGroups(ctx, &adminpb.DescribeGroupsRequest{Groups: []string{group}})
		if slices.ContainsFunc(resp.GetGroups(), (*adminpb.DescribedGroup).GetAtBroker) {
			return usererror.Errorf("%s", admin.AtBroker(group, false))
		}
		return err
	})
}

func askPlan(ctx context.Context, a *cli.AdminFlags, req *adminpb.PlanOffsetsRequest) (plan *adminpb.OffsetsPlan, err error) {
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		plan, err = api.PlanOffsets(ctx, req)
		return err
	})
	return plan, err
}

// planAndApply asks kcoord for a plan and then applies it.
func planAndApply(ctx context.Context, a *cli.AdminFlags, req *adminpb.PlanOffsetsRequest, f *cli.ChangeFlags) error {
	plan, err := askPlan(ctx, a, req)
	if err != nil {
		return err
	}
	return confirmAndApply(ctx, a, f, plan)
}

// confirmAndApply prints plans, and applies them if that is confirmed.
func confirmAndApply(ctx context.Context, a *cli.AdminFlags, f *cli.ChangeFlags, plans ...*adminpb.OffsetsPlan) error {
	for _, plan := range plans {
		if err := printPlan(a, plan); err != nil {
			return err
		}
		if len(plan.GetChanges()) == 0 {
			return usererror.Mark(errors.New("the plan is empty: nothing was changed"))
		}
	}
	change := "apply the plan"
	if len(plans) > 1 {
		change += "s"
	}
	if ok, err := f.Confirm(ctx, a, change); !ok {
		return err
	}
	return applyPlans(ctx, a, plans, a.PrintNote)
}

// applyPlans applies plans until one fails. Each plan is atomic, but groups cannot change together.
func applyPlans(ctx context.Context, a *cli.AdminFlags, plans []*adminpb.OffsetsPlan, report func(string) error) error {
	for i, plan := range plans {
		err := a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
			_, err := api.ApplyOffsets(ctx, plan)
			return err
		})
		if err != nil && i > 0 {
			return fmt.Errorf("applied %d of %d plans, and stopped at group %q: %w", i, len(plans), plan.GetGroup(), err)
		} else if err != nil {
			return err
		}
		if err := report(fmt.Sprintf("Applied to group %s.", table.Plain(plan.GetGroup()))); err != nil {
			return err
		}
	}
	return nil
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
