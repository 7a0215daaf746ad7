package groups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

type cureCommand struct {
	Group      string   `arg:"" help:"Group id."`
	GoBack     bool     `xor:"choice" help:"Move the offsets that an auto-commit may have written back to --to-datetime, or else to the start of their logs. Records repeat."`
	Keep       bool     `xor:"choice" help:"Keep the offsets. If an auto-commit has passed the refused records, they are skipped."`
	Topic      []string `sep:"none" placeholder:"TOPIC[:PARTITIONS]" help:"Name a topic that the application reads. May be repeated."`
	ToLatest   bool     `xor:"start" help:"Start partitions that had no offset at their end, instead of their beginning. This skips their refused records."`
	ToDatetime string   `xor:"start" placeholder:"TIME" help:"A time before the application started. --go-back returns to the offsets of that time. A partition that had no offset starts at its first record since then. The default time zone is UTC."`
	cli.ChangeFlags
}

// Run prints the plan, applies it, and prints the remaining steps.
func (c *cureCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	var plan *adminpb.CurePlan
	err := a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		req, err := c.request(ctx, api)
		if err == nil {
			plan, err = api.PlanCure(ctx, req)
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := printCure(a, plan); err != nil {
		return err
	}
	if plan.GetNeedsChoice() {
		return c.refuseToChoose(a, plan)
	}
	stopped := "the application has"
	if c.Keep { // the group's members need not stop
		stopped = "the refused producers have"
	}
	if ok, err := c.Confirm(ctx, a, "confirm that "+stopped+" stopped, and cure the group"); !ok {
		return err
	}
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ApplyCure(ctx, plan)
		cli.WarnOfMirror(c.Group, resp.GetMirrorProblem())
		return err
	})
	if err != nil {
		return err
	}
	steps := formatSteps(plan.GetNextSteps(), cmp.Or(cli.OutputStyle(a.Output).Width, 100))
	return a.PrintNote(fmt.Sprintf("Cured group %s. This is left to do:\n%s", table.Plain(c.Group), strings.TrimSuffix(steps, "\n")))
}

func (c *cureCommand) request(ctx context.Context, api cli.API) (req *adminpb.PlanCureRequest, err error) {
	req = &adminpb.PlanCureRequest{Group: c.Group}
	if req.Partitions, err = cli.ParseTopics(c.Topic); err != nil {
		return nil, err
	}
	if c.GoBack {
		req.Choice = "go-back"
	} else if c.Keep {
		req.Choice = "keep"
	}
	if c.ToLatest {
		req.Start = &adminpb.PlanCureRequest_Latest{Latest: true}
	} else if c.ToDatetime != "" {
		at, err := api.ParseRecordTime(ctx, "--to-datetime", c.ToDatetime)
		if err != nil {
			return nil, err
		}
		req.Start = &adminpb.PlanCureRequest_Timestamp{Timestamp: at.UnixMilli()}
	}
	return req, nil
}

func printCure(a *cli.AdminFlags, plan *adminpb.CurePlan) error {
	defer cli.PrintWarnings(plan.GetWarnings())
	if a.IsData() {
		return a.PrintData(plan)
	}
	title := "Plan for group %s, after %s:\n"
	if plan.GetNeedsChoice() {
		title = "The way back for group %s, after %s:\n"
	}
	fmt.Printf(title, table.Plain(plan.GetGroup()), table.Count(plan.GetRefusals(), "refused commit"))
	if err := printCureChanges(a, plan.GetChanges()); err != nil {
		return err
	}
	if ids := plan.GetTransactionalIds(); len(ids) > 0 {
		return a.PrintNote(fmt.Sprintf("The cure fences %s: %s.", table.Count(int64(len(ids)), "producer"), table.Plain(table.FirstNames(ids, 10))))
	}
	return nil
}

// maxCureRows is the size of the largest plan that is printed in full. For a larger plan, the table leaves out the offsets that
// do not change.
const maxCureRows = 20

func printCureChanges(a *cli.AdminFlags, all []*adminpb.OffsetChange) error {
	shown := all
	if len(all) > maxCureRows {
		shown = slices.DeleteFunc(slices.Clone(all), func(c *adminpb.OffsetChange) bool { return c.Current != nil && c.GetCurrent() == c.GetNew() })
	}
	if err := a.PrintTable(cli.PlanTable([]*adminpb.OffsetsPlan{{Changes: shown}}, false), "No offset changes."); err != nil || len(shown) == len(all) {
		return err
	}
	var topics []string
	for _, c := range all {
		topics = append(topics, c.GetTopic())
	}
	return a.PrintNote(fmt.Sprintf("The cure keeps %s. It covers these topics: %s.", table.Count(int64(len(all)-len(shown)), "offset"),
		table.Plain(table.FirstNames(slices.Compact(topics), 10))))
}

// refuseToChoose explains the flags --go-back and --keep without recommending either, and returns a refusal that asks the
// operator to choose.
func (c *cureCommand) refuseToChoose(a *cli.AdminFlags, plan *adminpb.CurePlan) error {
	var records int64
	for _, change := range plan.GetChanges() {
		records += max(change.GetCurrent()-change.GetNew(), 0)
	}
	note := "\nAn auto-commit or another instance may have moved the offsets past the refused records. Choose one of these:\n" +
		fmt.Sprintf("  %s\n    Keeps the offsets, and can skip the refused records.\n", c.withChoice("--keep")) +
		fmt.Sprintf("  %s\n    Applies this plan, which repeats up to %s.", c.withChoice("--go-back"), table.Count(records, "record"))
	if c.ToDatetime == "" && !c.ToLatest {
		note += "\n    To repeat fewer, add --to-datetime with a time before the application started."
	}
	if err := a.PrintNote(note); err != nil {
		return err
	}
	return cli.Refuse(fmt.Errorf("nothing was changed: choose between --go-back and --keep for group %q", plan.GetGroup()))
}

// withChoice returns this command with one more flag.
func (c *cureCommand) withChoice(flag string) string {
	format, values := "kcoord groups cure %s "+flag, []any{c.Group}
	for _, topic := range c.Topic {
		format, values = format+" --topic %s", append(values, topic)
	}
	if c.ToLatest {
		format += " --to-latest"
	} else if c.ToDatetime != "" {
		format, values = format+" --to-datetime %s", append(values, c.ToDatetime)
	}
	return table.Plain(shell.Command(format, values...))
}
