package offsets

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/mattn/go-isatty"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

type resetCommand struct {
	Groups    []string `arg:"" optional:"" name:"group" help:"Group ids."`
	AllGroups bool     `help:"Reset all groups that have offsets. With --from-file, reset all groups in the file, and create missing ones."`
	topicFlags
	ToEarliest bool           `xor:"target" help:"Reset to the beginning of each partition."`
	ToLatest   bool           `xor:"target" help:"Reset to the end of each partition."`
	ToOffset   *int64         `xor:"target" placeholder:"N" help:"Reset to this offset."`
	ToDatetime string         `xor:"target" placeholder:"TIME" help:"Reset to the first record since this time, for example 2026-09-01T12:00:00Z, 09:30 or '2 hours ago'. The default time zone is UTC."`
	ByDuration *time.Duration `xor:"target" placeholder:"DURATION" help:"Reset to the first record that is younger than this, for example 2h30m, 1d or PT1H."`
	ShiftBy    *int64         `xor:"target" placeholder:"N" help:"Move the offset forward by N records. A negative N moves it back."`
	ToCurrent  bool           `xor:"target" help:"Keep the committed offsets, for example to export them. A partition without an offset is reset to its end."`
	FromFile   string         `xor:"target" placeholder:"FILE" help:"Reset to the offsets in a CSV file from --export or kafka-consumer-groups. Use - for stdin."`
	Export     bool           `help:"Print the new offsets as CSV. Nothing changes without --yes."`
	cli.ChangeFlags
}

// Run plans a reset and applies it.
func (r *resetCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	switch {
	case len(r.Groups) > 0 && r.AllGroups, len(r.Groups) == 0 && !r.AllGroups && r.FromFile == "":
		return usererror.Errorf("name groups, or reset all with --all-groups")
	case r.Export && a.IsData():
		return usererror.Errorf("--export prints CSV: remove -o %s", a.Output)
	}
	r.Groups = slices.Compact(slices.Sorted(slices.Values(r.Groups)))
	plan := r.planFromFlags
	if r.FromFile != "" {
		plan = r.planFromFile
	}
	plans, err := plan(ctx, a)
	switch {
	case err != nil:
		return err
	case r.Export:
		return r.export(ctx, a, plans)
	}
	return cli.ConfirmAndApply(ctx, a, &r.ChangeFlags, plans...)
}

func (r *resetCommand) planFromFlags(ctx context.Context, a *cli.AdminFlags) (plans []*adminpb.OffsetsPlan, err error) {
	req := &adminpb.PlanOffsetsRequest{}
	if req.Partitions, err = r.partitions(); err != nil {
		return nil, err
	}
	if err := r.setTarget(req, time.Now()); err != nil {
		return nil, err
	}
	groups := r.Groups
	if r.AllGroups {
		if groups, err = groupsWithOffsets(ctx, a); err != nil {
			return nil, err
		}
	}
	for _, req.Group = range groups {
		plan, err := askPlan(ctx, a, req)
		if err != nil {
			return nil, err
		}
		for _, c := range plan.GetChanges() {
			if r.ToCurrent && c.Current != nil && c.GetCurrent() >= 0 {
				c.New = c.Current
			}
		}
		plans = append(plans, plan)
	}
	return plans, nil
}

// groupsWithOffsets returns the groups that have offsets in existing partitions.
func groupsWithOffsets(ctx context.Context, a *cli.AdminFlags) (groups []string, err error) {
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{Lag: true})
		for _, g := range resp.GetGroups() {
			if g.Lag != nil {
				groups = append(groups, g.GetGroup())
			}
		}
		switch {
		case err != nil:
			return err
		case resp.GetEndsUnknown() != "":
			return fmt.Errorf("the end offsets of some partitions are unknown: %s", resp.GetEndsUnknown())
		case groups == nil:
			return usererror.Errorf("no group has offsets")
		}
		return nil
	})
	return groups, err
}

// export prints plans as CSV. All other output goes to stderr.
func (r *resetCommand) export(ctx context.Context, a *cli.AdminFlags, plans []*adminpb.OffsetsPlan) error {
	show := func(name string) string { return name }
	if isatty.IsTerminal(os.Stdout.Fd()) {
		show = table.Plain
	}
	if _, err := fmt.Print(formatCSV(plans, len(r.Groups) != 1, show)); err != nil || !r.Yes {
		return err
	}
	return cli.ApplyPlans(ctx, a, plans, func(note string) error {
		_, err := fmt.Fprintln(os.Stderr, note)
		return err
	})
}

func (r *resetCommand) setTarget(req *adminpb.PlanOffsetsRequest, now time.Time) error {
	switch {
	case r.ToEarliest:
		req.Target = &adminpb.PlanOffsetsRequest_Earliest{Earliest: true}
	case r.ToLatest, r.ToCurrent:
		req.Target = &adminpb.PlanOffsetsRequest_Latest{Latest: true}
	case r.ToOffset != nil:
		req.Target = &adminpb.PlanOffsetsRequest_Offset{Offset: *r.ToOffset}
	case r.ByDuration != nil:
		req.Target = &adminpb.PlanOffsetsRequest_Timestamp{Timestamp: max(now.Add(-*r.ByDuration).UnixMilli(), 0)}
	case r.ShiftBy != nil:
		req.Target = &adminpb.PlanOffsetsRequest_ShiftBy{ShiftBy: *r.ShiftBy}
	case r.ToDatetime != "":
		at, err := cli.ParseTime("--to-datetime", r.ToDatetime, now)
		if err != nil {
			return err
		}
		req.Target = &adminpb.PlanOffsetsRequest_Timestamp{Timestamp: at.UnixMilli()}
	default:
		return usererror.Mark(errors.New("choose the new position with --to-earliest, --to-latest, --to-offset, --to-datetime, --by-duration, --shift-by, --to-current or --from-file"))
	}
	return nil
}
