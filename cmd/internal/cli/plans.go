package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

var errEmptyPlan = usererror.Mark(errors.New("the plan is empty: nothing was changed"))

// ConfirmAndApply prints plans that kcoord has just made, and applies them if that is confirmed.
func ConfirmAndApply(ctx context.Context, a *AdminFlags, f *ChangeFlags, plans ...*adminpb.OffsetsPlan) error {
	for _, plan := range plans {
		if err := PrintPlan(a, plan); err != nil {
			return err
		}
		if len(plan.GetChanges()) == 0 {
			return errEmptyPlan
		}
	}
	return ApplyIfConfirmed(ctx, a, f, plans...)
}

// ApplyIfConfirmed checks plans that kcoord has just made and that were printed. It applies them if that is confirmed.
func ApplyIfConfirmed(ctx context.Context, a *AdminFlags, f *ChangeFlags, plans ...*adminpb.OffsetsPlan) error {
	if err := CheckPlans(ctx, a, plans, f.DryRun); err != nil {
		return err
	}
	return applyChecked(ctx, a, f, plans...)
}

// CheckPlans returns an error if kcoord would refuse one of the plans that it has just made. In a dry run, consumers may
// be running, so members and their newer offsets only get warnings.
func CheckPlans(ctx context.Context, a *AdminFlags, plans []*adminpb.OffsetsPlan, isDryRun bool) error {
	return a.StreamAPI(ctx, func(ctx context.Context, api API) error {
		for _, plan := range plans {
			resp, err := api.Check(ctx, &adminpb.CheckOffsetsRequest{Plan: plan, AllowMembers: isDryRun, AllowDifferences: isDryRun}, isDryRun)
			if err != nil {
				return err
			}
			warnOfPlan(plan, resp)
		}
		return nil
	})
}

// ApplySaved checks a plan from a file, prints it with the notes of the check, and applies it if that is confirmed.
func ApplySaved(ctx context.Context, a *AdminFlags, f *ChangeFlags, plan *adminpb.OffsetsPlan) error {
	if len(plan.GetChanges()) == 0 {
		return errEmptyPlan
	}
	var resp *adminpb.CheckOffsetsResponse
	err := a.StreamAPI(ctx, func(ctx context.Context, api API) (err error) {
		resp, err = api.Check(ctx, &adminpb.CheckOffsetsRequest{Plan: plan, AllowMembers: f.DryRun, Notes: true}, true)
		return err
	})
	if err != nil {
		return err
	}
	for i, c := range plan.GetChanges() {
		c.Note = cmp.Or(resp.GetNotes()[int32(i)], c.GetNote())
	}
	if err := PrintPlan(a, plan); err != nil {
		return err
	}
	warnOfPlan(plan, resp)
	return applyChecked(ctx, a, f, plan)
}

// Check calls CheckOffsets. Older releases lack it, and an API that anyone may read refuses large requests. Then the plan
// passes, because ApplyOffsets checks it again, and the response has a warning if warns is set.
func (a API) Check(ctx context.Context, req *adminpb.CheckOffsetsRequest, warns bool) (*adminpb.CheckOffsetsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	resp, err := a.CheckOffsets(ctx, req)
	cause := map[codes.Code]string{codes.Unimplemented: "kcoord runs an older release", codes.ResourceExhausted: "the plan is too large"}[status.Code(err)]
	if cause == "" {
		return resp, err
	}
	resp = &adminpb.CheckOffsetsResponse{}
	if warns {
		resp.Warnings = []string{fmt.Sprintf("the plan for group %q was not checked in advance, because %s", req.GetPlan().GetGroup(), cause)}
	}
	return resp, nil
}

func warnOfPlan(plan *adminpb.OffsetsPlan, checked *adminpb.CheckOffsetsResponse) {
	PrintWarnings(checked.GetWarnings())
	if checked.GetIsNew() && plan.Reason == nil { // a restore brings back a group on purpose
		PrintWarnings([]string{fmt.Sprintf("group %q does not exist, so the plan creates a new group: check its name", plan.GetGroup())})
	}
}

func applyChecked(ctx context.Context, a *AdminFlags, f *ChangeFlags, plans ...*adminpb.OffsetsPlan) error {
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
