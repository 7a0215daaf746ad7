package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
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

// ApplyIfConfirmed checks plans, and applies them if the user confirms. It is for plans that kcoord has just made, and that the
// caller has already printed.
func ApplyIfConfirmed(ctx context.Context, a *AdminFlags, f *ChangeFlags, plans ...*adminpb.OffsetsPlan) error {
	if err := CheckPlans(ctx, a, plans, f.DryRun); err != nil {
		return err
	}
	return applyChecked(ctx, a, f, plans...)
}

// CheckPlans returns an error if kcoord would refuse to apply one of the plans that it has just made. During a dry run, consumers
// may still be running. So a dry run only warns if a group has members, or has committed since the plan was made.
func CheckPlans(ctx context.Context, a *AdminFlags, plans []*adminpb.OffsetsPlan, isDryRun bool) error {
	var warnings GroupWarnings
	defer warnings.Print()
	progress := NewProgress()
	defer progress.Clear()
	progress.Begin("checking the plans", int64(len(plans)))
	return a.StreamAPI(ctx, func(ctx context.Context, api API) error {
		return eachPlan(plans, func(plan *adminpb.OffsetsPlan) (*adminpb.CheckOffsetsResponse, error) {
			return api.Check(ctx, &adminpb.CheckOffsetsRequest{Plan: plan, AllowMembers: isDryRun, AllowDifferences: isDryRun}, isDryRun)
		}, func(plan *adminpb.OffsetsPlan, resp *adminpb.CheckOffsetsResponse, err error) error {
			progress.Add(1)
			if err == nil {
				warnings.Add(plan.GetGroup(), resp.GetWarnings()...)
				warnings.Add(plan.GetGroup(), newGroupWarning(ctx, a, plan, len(plans))...)
			}
			return err
		})
	})
}

// ApplySaved checks a plan from a file, prints it with the notes of the check, and applies it if that is confirmed.
func ApplySaved(ctx context.Context, a *AdminFlags, f *ChangeFlags, plan *adminpb.OffsetsPlan) error {
	if len(plan.GetChanges()) == 0 {
		return errEmptyPlan
	}
	for _, c := range plan.GetChanges() {
		c.Note = "" // the saved note is stale if the partition's log has changed since the plan was made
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
		c.Note = resp.GetNotes()[int32(i)]
	}
	if resp.GetIsNew() && plan.Reason == nil { // a plan with a reason, such as a restore, recreates its group on purpose, so it needs no warning
		plan.CreatesGroup = new(true)
	}
	warnings := resp.GetWarnings() // the last use of resp, so that its notes can be garbage collected
	if err := PrintPlan(a, plan); err != nil {
		return err
	}
	PrintWarnings(warnings)
	PrintWarnings(newGroupWarning(ctx, a, plan, 1))
	return applyChecked(ctx, a, f, plan)
}

// Check calls CheckOffsets. A read-only API may refuse that call because the plan is too large. Check then returns no error,
// because ApplyOffsets makes the same checks later. If the argument warns is set, Check returns a response with a warning that
// the plan was not checked.
func (a API) Check(ctx context.Context, req *adminpb.CheckOffsetsRequest, warns bool) (*adminpb.CheckOffsetsResponse, error) {
	if proto.Size(req) > admin.MaxMessage {
		return nil, usererror.Errorf("the plan for group %q is larger than %d MiB: change fewer topics or partitions at a time", req.GetPlan().GetGroup(), admin.MaxMessage>>20)
	}
	resp, err := Call(ctx, a.CheckOffsets, req)
	if status.Code(err) != codes.ResourceExhausted {
		return resp, err
	}
	resp = &adminpb.CheckOffsetsResponse{}
	if warns {
		resp.Warnings = []string{fmt.Sprintf("the plan for group %q was not checked in advance, because the plan is too large", req.GetPlan().GetGroup())}
	}
	return resp, nil
}

// newGroupWarning returns a warning if a plan would create its group. The argument plans is the number of the command's plans. If
// it is small, the warning suggests an existing group with a similar name.
func newGroupWarning(ctx context.Context, a *AdminFlags, plan *adminpb.OffsetsPlan, plans int) []string {
	if !plan.GetCreatesGroup() {
		return nil
	}
	warning := fmt.Sprintf("group %q does not exist, so the plan creates a new group: check its name", plan.GetGroup())
	if plans <= maxSuggestions {
		warning += a.groupHint(ctx, plan.GetGroup())
	}
	return []string{warning}
}

func applyChecked(ctx context.Context, a *AdminFlags, f *ChangeFlags, plans ...*adminpb.OffsetsPlan) error {
	if ok, err := f.Confirm(ctx, a, describePlans(plans)); !ok {
		return err
	}
	return ApplyPlans(ctx, a, plans, a.PrintNote)
}

// describePlans returns the text of the question that asks the user to confirm plans, such as "apply the plan".
func describePlans(plans []*adminpb.OffsetsPlan) string {
	change := "apply the plan"
	if len(plans) > 1 {
		change += "s"
	}
	var created []string
	for _, plan := range plans {
		if plan.GetCreatesGroup() {
			created = append(created, strconv.Quote(plan.GetGroup()))
		}
	}
	switch len(created) {
	case 0:
		return change
	case 1:
		return fmt.Sprintf("create the new group %s and %s", created[0], change)
	}
	return fmt.Sprintf("create the new groups %s and %s", table.FirstNames(created, 10), change)
}

var errNotSent = errors.New("the command was interrupted: repeat it, but if it uses --shift-by, leave out the groups that have changed")

// ApplyPlans applies plans until one fails. Each plan is atomic, but the plans together are not. With hundreds of plans, later
// ones may already be in flight when one fails. Each of those gets a warning with its outcome. After an interrupt, ApplyPlans
// waits for the plans in flight, because kcoord applies them anyway.
func ApplyPlans(ctx context.Context, a *AdminFlags, plans []*adminpb.OffsetsPlan, report func(string) error) error {
	return a.StreamAPI(ctx, func(ctx context.Context, api API) error {
		defer warnAtInterrupt(ctx, "waiting for the plans in flight: a second interrupt leaves their outcomes unknown")()
		var failed *adminpb.OffsetsPlan
		command, applied := NewCommand(len(plans)), 0
		err := eachPlan(plans, func(plan *adminpb.OffsetsPlan) (string, error) {
			if ctx.Err() != nil {
				return "", errNotSent
			}
			plan.Command = command
			return api.apply(context.WithoutCancel(ctx), plan)
		}, func(plan *adminpb.OffsetsPlan, mirrorProblem string, err error) error {
			if failed != nil && !errors.Is(err, errNotSent) {
				PrintWarnings([]string{fmt.Sprintf("the plan for group %q was already in flight, and %s", plan.GetGroup(), describeOutcome(err))})
			}
			if err != nil {
				failed = cmp.Or(failed, plan)
				return err
			}
			applied++
			WarnOfMirror(plan.GetGroup(), mirrorProblem)
			return report(describeApplied(plan))
		})
		switch {
		case failed == nil || len(plans) == 1:
			return err
		case mayBeApplied(err):
			return fmt.Errorf("applied at least %d of %d plans, and stopped at group %q, whose plan may have been applied too: %w", applied, len(plans), failed.GetGroup(), a.ConvertError(err))
		case applied > 0:
			return fmt.Errorf("applied %d of %d plans, and stopped at group %q: %w", applied, len(plans), failed.GetGroup(), a.ConvertError(err))
		}
		return err
	})
}

// warnAtInterrupt prints a warning if the context ends before the caller has called stop. If the warning is being printed, stop
// waits for that to finish.
func warnAtInterrupt(ctx context.Context, warning string) (stop func()) {
	printed := make(chan struct{})
	prevent := context.AfterFunc(ctx, func() {
		defer close(printed)
		PrintWarnings([]string{warning})
	})
	return func() {
		if !prevent() {
			<-printed
		}
	}
}

// describeOutcome puts the result of applying a plan into words, such as "was applied". The caller supplies the subject of the
// sentence.
func describeOutcome(err error) string {
	switch {
	case err == nil:
		return "was applied"
	case mayBeApplied(err):
		return "may have been applied: check it with kcoord offsets list"
	}
	return "failed too: " + status.Convert(err).Message()
}

// mayBeApplied reports whether kcoord may have applied a plan, even though ApplyOffsets has returned err.
func mayBeApplied(err error) bool {
	s, isFromCall := status.FromError(err)
	return isFromCall && slices.Contains([]codes.Code{codes.Canceled, codes.DeadlineExceeded, codes.Aborted, codes.Unavailable, codes.Internal, codes.Unknown}, s.Code())
}

func describeApplied(plan *adminpb.OffsetsPlan) string {
	text := fmt.Sprintf("Applied to group %s.", table.Plain(plan.GetGroup()))
	if plan.GetCreatesGroup() {
		return fmt.Sprintf("Created group %s.\n%s", table.Plain(plan.GetGroup()), text)
	}
	return text
}

// Apply applies a plan. It warns if kcoord has not copied the new offsets to the broker.
func (a API) Apply(ctx context.Context, plan *adminpb.OffsetsPlan) error {
	mirrorProblem, err := a.apply(ctx, plan)
	WarnOfMirror(plan.GetGroup(), mirrorProblem)
	return err
}

func (a API) apply(ctx context.Context, plan *adminpb.OffsetsPlan) (mirrorProblem string, _ error) {
	resp, err := Call(ctx, a.ApplyOffsets, plan)
	return resp.GetMirrorProblem(), err
}

// WarnOfMirror warns that the broker may still have the old offsets of a group. It prints nothing if problem is empty.
func WarnOfMirror(group, problem string) { PrintWarnings(mirrorWarning(group, problem)) }

func mirrorWarning(group, problem string) []string {
	if problem == "" {
		return nil
	}
	return []string{fmt.Sprintf("the broker may still have the old offsets of group %q, and they would return if kcoord were lost: %s", group, problem)}
}

// PrintPlan prints a plan as a table, or as the data that kcoord offsets apply reads.
func PrintPlan(a *AdminFlags, plan *adminpb.OffsetsPlan) error {
	if a.IsData() {
		return a.PrintData(plan)
	}
	if plan.GetCreatesGroup() {
		fmt.Printf("Group %s does not exist. The plan creates it.\n", table.Plain(plan.GetGroup()))
	}
	place := ""
	if plan.GetAtBroker() {
		place = " at the broker"
	}
	fmt.Printf("Plan for group %s%s:\n", table.Plain(plan.GetGroup()), place)
	return a.PrintTable(PlanTable([]*adminpb.OffsetsPlan{plan}, false), "no changes")
}

// PlanTable returns the changes of some plans.
func PlanTable(plans []*adminpb.OffsetsPlan, namesGroups bool) *table.Table {
	header := []string{"GROUP", "TOPIC", ">PARTITION", ">CURRENT-OFFSET", ">NEW-OFFSET"}
	hasNotes := func(plan *adminpb.OffsetsPlan) bool {
		return slices.ContainsFunc(plan.GetChanges(), func(c *adminpb.OffsetChange) bool { return c.GetNote() != "" })
	}
	if slices.ContainsFunc(plans, hasNotes) {
		header = append(header, "NOTE")
	}
	first := 1
	if namesGroups {
		first = 0
	}
	t := table.New(header[first:]...)
	for _, plan := range plans {
		for _, c := range plan.GetChanges() {
			to := "delete"
			if c.New != nil {
				to = FormatOptional(c.New)
			}
			row := []string{plan.GetGroup(), c.GetTopic(), strconv.Itoa(int(c.GetPartition())), FormatOptional(c.Current), to, c.GetNote()}
			t.Row(row[first:]...)
		}
	}
	return t
}
