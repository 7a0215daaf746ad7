package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

// ConfirmAndApply prints plans, and applies them if that is confirmed.
func ConfirmAndApply(ctx context.Context, a *AdminFlags, f *ChangeFlags, plans ...*adminpb.OffsetsPlan) error {
	for _, plan := range plans {
		if err := PrintPlan(a, plan); err != nil {
			return err
		}
		if len(plan.GetChanges()) == 0 {
			return usererror.Mark(errors.New("the plan is empty: nothing was changed"))
		}
	}
	return ApplyIfConfirmed(ctx, a, f, plans...)
}

// ApplyIfConfirmed applies plans that were printed, if that is confirmed.
func ApplyIfConfirmed(ctx context.Context, a *AdminFlags, f *ChangeFlags, plans ...*adminpb.OffsetsPlan) error {
	change := "apply the plan"
	if len(plans) > 1 {
		change += "s"
	}
	if ok, err := f.Confirm(ctx, a, change); !ok {
		return err
	}
	return ApplyPlans(ctx, a, plans, a.PrintNote)
}

// ApplyPlans applies plans until one fails. Each plan is atomic, but groups cannot change together.
func ApplyPlans(ctx context.Context, a *AdminFlags, plans []*adminpb.OffsetsPlan, report func(string) error) error {
	for i, plan := range plans {
		err := a.CallAPI(ctx, func(ctx context.Context, api API) error {
			return api.Apply(ctx, plan)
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

// Apply applies a plan, and warns if the mirror has not followed.
func (a API) Apply(ctx context.Context, plan *adminpb.OffsetsPlan) error {
	resp, err := a.ApplyOffsets(ctx, plan)
	WarnOfMirror(plan.GetGroup(), resp.GetMirrorProblem())
	return err
}

// WarnOfMirror prints a warning unless the problem is empty.
func WarnOfMirror(group, problem string) {
	if problem != "" {
		PrintWarnings([]string{fmt.Sprintf("the broker may still have the old offsets of group %q, and they would return if kcoord were lost: %s", group, problem)})
	}
}

// PrintPlan prints a plan as a table, or as the data that kcoord offsets apply reads.
func PrintPlan(a *AdminFlags, plan *adminpb.OffsetsPlan) error {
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
			to = FormatOptional(c.New)
		}
		t.Row(c.GetTopic(), strconv.Itoa(int(c.GetPartition())), FormatOptional(c.Current), to, c.GetNote())
	}
	return a.PrintTable(t, "no changes")
}
