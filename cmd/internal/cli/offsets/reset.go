package offsets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/mattn/go-isatty"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

type resetCommand struct {
	Groups    []string `arg:"" optional:"" name:"group" help:"Group ids."`
	AllGroups bool     `help:"Reset all groups that kcoord owns and that have offsets. If kcoord runs as kcoord watch, reset all of the broker's groups. With --from-file, reset all groups in the file, and create missing ones."`
	cli.PatternFlag
	topicFlags
	ToEarliest bool           `xor:"target" help:"Reset to the beginning of each partition."`
	ToLatest   bool           `xor:"target" help:"Reset to the end of each partition."`
	ToOffset   *int64         `xor:"target" placeholder:"N" help:"Reset to this offset."`
	ToDatetime string         `xor:"target" placeholder:"TIME" help:"Reset to the first record since this time, for example 2026-09-01T12:00:00Z, 09:30 or '2 hours ago'. The default time zone is UTC."`
	ByDuration *time.Duration `xor:"target" placeholder:"DURATION" help:"Reset to the first record that is younger than this, for example 2h30m, 1d or PT1H."`
	ShiftBy    *int64         `xor:"target" placeholder:"N" help:"Move the offset forward by N records. A negative N moves it back."`
	ToCurrent  bool           `xor:"target" help:"Keep the committed offsets, for example to export them. Partitions without an offset are left out."`
	FromFile   string         `xor:"target" placeholder:"FILE" help:"Reset to the offsets in a CSV file from --export or kafka-consumer-groups. Use - for stdin."`
	Export     bool           `help:"Print the new offsets as CSV. Nothing changes without --yes."`
	cli.ChangeFlags
}

// Run plans a reset and applies it.
func (r *resetCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	switch {
	case len(r.Groups) > 0 && r.lists(), len(r.Groups) == 0 && !r.lists() && r.FromFile == "":
		return usererror.Errorf("name groups, or reset all with --all-groups, or some with --pattern")
	case r.AllGroups && len(r.Pattern) > 0 && r.FromFile == "":
		return usererror.Errorf("use either --all-groups or --pattern: a pattern also selects the broker's groups")
	case r.Export && a.IsData():
		return usererror.Errorf("--export prints CSV: remove -o %s", a.Output)
	}
	r.Groups = slices.Compact(slices.Sorted(slices.Values(r.Groups)))
	var plans []*adminpb.OffsetsPlan
	err := a.StreamAPI(ctx, func(ctx context.Context, api cli.API) (err error) { // one connection for all groups
		if r.FromFile != "" {
			plans, err = r.planFromFile(ctx, api)
		} else {
			plans, err = r.planFromFlags(ctx, a, api)
		}
		return err
	})
	if err != nil {
		return err
	}
	plans, leftOut := cutLeftOut(plans)
	switch {
	case len(plans) == 0:
		return leftOut
	case leftOut != nil && !r.Yes && !r.DryRun && !r.Export: // warn about the offline partitions before the user confirms
		cli.PrintWarnings([]string{leftOut.Error()})
	}
	if r.Export {
		err = r.export(ctx, a, plans)
	} else {
		err = cli.ConfirmAndApply(ctx, a, &r.ChangeFlags, plans...)
	}
	return cmp.Or(err, leftOut) // fail if partitions were left out, so that a script does not take the reset as complete
}

// lists reports whether the command must list the groups first, because the user has selected them with --all-groups or
// --pattern.
func (r *resetCommand) lists() bool { return r.AllGroups || len(r.Pattern) > 0 }

func (r *resetCommand) isDryRun() bool { return r.DryRun || r.Export && !r.Yes }

// cutLeftOut removes the field LeftOut from plans, and returns an error that lists the offline partitions in that field. It also
// returns the plans, but drops each plan that has offline partitions and no changes.
func cutLeftOut(plans []*adminpb.OffsetsPlan) (rest []*adminpb.OffsetsPlan, _ error) {
	var names []string
	var cause string
	for _, plan := range plans {
		for _, t := range plan.GetLeftOut().GetPartitions() {
			names = append(names, namePartitions(plan, t.GetTopic(), t.GetPartitions()))
			cause = plan.GetLeftOut().GetCause()
		}
		if plan.LeftOut == nil || len(plan.GetChanges()) > 0 {
			plan.LeftOut, rest = nil, append(rest, plan)
		}
	}
	if names == nil {
		return rest, nil
	}
	return rest, fmt.Errorf("the plan leaves out the offline partitions %s: reset them later with --topic (%s)", firstOf(names), cause)
}

func (r *resetCommand) planFromFlags(ctx context.Context, a *cli.AdminFlags, api cli.API) (plans []*adminpb.OffsetsPlan, err error) {
	req, now := &adminpb.PlanOffsetsRequest{AllowMembers: r.isDryRun()}, time.Now()
	if req.Partitions, err = r.partitions(); err != nil {
		return nil, err
	}
	if err := r.setTarget(ctx, api, req); err != nil {
		return nil, err
	}
	groups := r.Groups
	if r.lists() {
		if groups, err = groupsWithOffsets(ctx, api, r.Pattern, true); err != nil {
			return nil, err
		}
	}
	err = cli.Each("planning", groups, func(group string) (*adminpb.OffsetsPlan, error) {
		own := proto.CloneOf(req)
		own.Group = group
		return askPlan(ctx, api, own)
	}, func(_ string, plan *adminpb.OffsetsPlan, err error) error {
		plans = append(plans, plan)
		return err
	})
	if err != nil {
		return nil, err
	}
	if r.ToCurrent {
		if len(groups) == 1 {
			api.SuggestTopics(ctx, groups[0], req.GetPartitions())
		}
		return r.keepCurrent(plans)
	}
	if at, ok := req.GetTarget().(*adminpb.PlanOffsetsRequest_Timestamp); ok {
		out := os.Stdout
		if a.IsData() || r.Export {
			out = os.Stderr
		}
		_, err = fmt.Fprintf(out, "Reset to the first records since %s.\n", cli.DescribeTime(at.Timestamp, now))
	}
	return plans, err
}

// keepCurrent takes plans that reset to the log end offsets, and turns them into plans that keep the committed offsets. It leaves
// out the partitions without an offset. It fails if that removes all partitions of a group or topic that the command names.
func (r *resetCommand) keepCurrent(plans []*adminpb.OffsetsPlan) ([]*adminpb.OffsetsPlan, error) {
	var skipped []string
	isKept := map[string]bool{} // by topic: whether any plan has a committed offset for it
	for _, plan := range plans {
		if plan.GetCreatesGroup() {
			return nil, usererror.Errorf("there is no group %q", plan.GetGroup())
		}
		missing := map[string][]int32{}
		plan.Changes = slices.DeleteFunc(plan.Changes, func(c *adminpb.OffsetChange) bool {
			hasOffset := c.Current != nil && c.GetCurrent() >= 0 // tools commit -1 for "no offset"
			if !hasOffset {
				missing[c.Topic] = append(missing[c.Topic], c.Partition)
			}
			isKept[c.Topic] = isKept[c.Topic] || hasOffset
			return !hasOffset
		})
		for topic, partitions := range missing {
			skipped = append(skipped, namePartitions(plan, topic, partitions))
		}
		for _, c := range plan.GetChanges() {
			if c.GetCurrent() > c.GetNew() {
				c.Note = fmt.Sprint("committed offset ", c.GetCurrent(), afterLog)
			}
			c.New = c.Current
		}
	}
	if skipped == nil {
		return plans, nil
	}
	named := len(plans)
	plans = slices.DeleteFunc(plans, func(p *adminpb.OffsetsPlan) bool { return len(p.GetChanges()) == 0 && p.LeftOut == nil })
	lacksTopic := !r.AllTopics && slices.Contains(slices.Collect(maps.Values(isKept)), false)
	if len(plans) == 0 || len(plans) < named && !r.lists() || lacksTopic {
		return nil, usererror.Errorf("no offsets are committed for %s: check the names, or choose another position than --to-current", firstOf(skipped))
	}
	cli.PrintWarnings([]string{"the plan leaves out partitions without a committed offset: " + firstOf(skipped)})
	return plans, nil
}

func namePartitions(plan *adminpb.OffsetsPlan, topic string, partitions []int32) string {
	return fmt.Sprintf("%s:%s of group %q", topic, cli.FormatRanges(partitions), plan.GetGroup())
}

// groupsWithOffsets returns the groups that have offsets. If needsLog is set, it ignores offsets in partitions that are known not
// to exist.
//
// The result includes the broker's groups only if there are patterns, or if the server runs as `kcoord watch`. With `kcoord
// serve`, a reset of all groups must not change the broker's groups, because scripts rely on that.
func groupsWithOffsets(ctx context.Context, api cli.API, patterns []string, needsLog bool) (groups []string, _ error) {
	node, err := cli.Call(ctx, api.DescribeNode, &adminpb.DescribeNodeRequest{})
	if err != nil {
		return nil, err
	}
	wantsBroker := node.GetWatchesOnly() || len(patterns) > 0
	resp, err := api.ListMatching(ctx, &adminpb.ListGroupsRequest{Lag: true, Broker: wantsBroker}, patterns)
	if err != nil {
		return nil, err
	}
	if reason := resp.GetBrokerUnknown(); reason != "" {
		return nil, fmt.Errorf("the list of the broker's groups may be incomplete: %s", reason)
	}
	for _, g := range slices.Concat(resp.GetGroups(), resp.GetBrokerGroups()) {
		hasOffsets := g.Lag != nil
		if !hasOffsets { // the lag is also unknown if the group's partitions are offline, so ask for the offsets
			listed, err := cli.Call(ctx, api.ListOffsets, &adminpb.ListOffsetsRequest{Group: g.GetGroup(), Broker: wantsBroker})
			if err != nil && status.Code(err) != codes.NotFound {
				return nil, err
			}
			hasOffsets = slices.ContainsFunc(listed.GetOffsets(), func(o *adminpb.PartitionOffset) bool {
				return o.GetOffset() >= 0 && (!needsLog || o.EndOffset != nil || listed.GetEndsUnknown() != "")
			})
		}
		if hasOffsets {
			groups = append(groups, g.GetGroup())
		}
	}
	if groups == nil && len(patterns) > 0 {
		return nil, usererror.Errorf("no group that matches --pattern has offsets")
	}
	if groups == nil && !node.GetWatchesOnly() {
		return nil, usererror.Errorf("no group has offsets in kcoord: to reset a group of the broker, name it")
	}
	if groups == nil {
		return nil, usererror.Errorf("no group has offsets")
	}
	return groups, nil
}

// export prints plans as CSV. All other output goes to stderr.
func (r *resetCommand) export(ctx context.Context, a *cli.AdminFlags, plans []*adminpb.OffsetsPlan) error {
	if err := cli.CheckPlans(ctx, a, plans, r.isDryRun()); err != nil {
		return err
	}
	show := func(name string) string { return name }
	if isatty.IsTerminal(os.Stdout.Fd()) {
		show = table.Plain
	}
	if _, err := fmt.Print(formatCSV(plans, len(r.Groups) != 1, show)); err != nil || !r.Yes {
		return err
	}
	return cli.ApplyPlans(ctx, a, plans, func(note string) error {
		_, err := fmt.Fprintln(os.Stderr, cli.Advice(note))
		return err
	})
}

func (r *resetCommand) setTarget(ctx context.Context, api cli.API, req *adminpb.PlanOffsetsRequest) error {
	switch {
	case r.ToEarliest:
		req.Target = &adminpb.PlanOffsetsRequest_Earliest{Earliest: true}
	case r.ToLatest, r.ToCurrent:
		req.Target = &adminpb.PlanOffsetsRequest_Latest{Latest: true}
	case r.ToOffset != nil && *r.ToOffset < 0: // in Kafka, -1 means "no offset" or "the end"
		return usererror.Errorf("--to-offset %d is not a position: use --to-earliest, --to-latest or --shift-by", *r.ToOffset)
	case r.ToOffset != nil:
		req.Target = &adminpb.PlanOffsetsRequest_Offset{Offset: *r.ToOffset}
	case r.ByDuration != nil:
		now, err := api.EarlierNow(ctx)
		if err != nil {
			return err
		}
		req.Target = &adminpb.PlanOffsetsRequest_Timestamp{Timestamp: max(now.Add(-*r.ByDuration).UnixMilli(), 0)}
	case r.ShiftBy != nil:
		req.Target = &adminpb.PlanOffsetsRequest_ShiftBy{ShiftBy: *r.ShiftBy}
	case r.ToDatetime != "":
		at, err := api.ParseRecordTime(ctx, "--to-datetime", r.ToDatetime)
		if err != nil {
			return err
		}
		req.Target = &adminpb.PlanOffsetsRequest_Timestamp{Timestamp: at.UnixMilli()}
	default:
		return usererror.Mark(errors.New("choose the new position with --to-earliest, --to-latest, --to-offset, --to-datetime, --by-duration, --shift-by, --to-current or --from-file"))
	}
	return nil
}
