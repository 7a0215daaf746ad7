package versions

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/rollback"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/internal/text/versionarg"
)

// DowngradeCommand is kcoord downgrade.
type DowngradeCommand struct {
	To      downgradeToCommand      `cmd:"" default:"withargs" help:"Downgrade the metadata.version of kcoord's own records. Shows the plan first. Needs --force if the downgrade is not backward compatible or loses data. It changes no broker."`
	Status  downgradeStatusCommand  `cmd:"" help:"Show the finalized versions, the progress of the latest downgrade, and why kcoord has refused a downgrade of the cluster."`
	Restore downgradeRestoreCommand `cmd:"" help:"Undo a downgrade with its checkpoint, and keep later commits. Stop kcoord first. A broker that is tied to it then stops too. kcoord upgrade needs no stop, but brings no lost data back."`
}

type downgradeToCommand struct {
	cli.AdminFlags

	To string `required:"" placeholder:"VERSION" help:"New metadata.version: a name (3.4-IV0), a release (3.4, 3.4.1) or a feature level (8)."`
	cli.ChangeFlags
	Force bool `aliases:"unsafe" help:"Downgrade without asking, even if it is not backward compatible or loses data. In these cases kcoord takes a checkpoint first. --unsafe does the same."`

	Source        []string `sep:"none" placeholder:"DIR|HOST:PORT" help:"Check a Kafka cluster instead of kcoord, and change nothing. The report shows which coordinator data a rollback of Kafka would lose. Name the brokers, or their log folders. May be repeated."`
	CommandConfig string   `placeholder:"FILE" help:"For --source: properties file of a Kafka client, with its brokers and its SASL and TLS settings."`
}

// Help names the other commands for downgrades.
func (*downgradeToCommand) Help() string {
	return `See also:

	kcoord downgrade status              show the progress
	kcoord upgrade --to VERSION          undo a downgrade
	kcoord downgrade restore CHECKPOINT  also bring lost data back`
}

// Run prints the plan and applies it.
func (d *downgradeToCommand) Run(ctx context.Context) error {
	if err := versionarg.Check(d.To); err != nil {
		return usererror.Mark(err)
	}
	switch {
	case len(d.Source) > 0 && (d.Force || d.Yes):
		return usererror.Errorf("--source only reports, because kcoord cannot downgrade a Kafka cluster: leave out --force and --yes")
	case len(d.Source) > 0, d.CommandConfig != "" && !d.Force && !d.Yes:
		return rollback.Check{To: d.To, Sources: d.Source, CommandConfig: d.CommandConfig, Output: d.Output}.Run(ctx)
	case d.CommandConfig != "":
		return usererror.Errorf("--command-config is for a broker: leave it out to downgrade kcoord, or leave out --force and --yes for a report on the cluster")
	}
	return d.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		now, err := api.DescribeVersions(ctx, &adminpb.DescribeVersionsRequest{})
		if err != nil {
			return err
		}
		if now.GetRewrite().GetUnderWay() && !d.DryRun { // skip the plan: until the running downgrade has ended, kcoord refuses any other one
			return d.apply(ctx, api, nil)
		}
		plan, err := d.plan(ctx, api)
		if err != nil {
			return err
		}
		if err := d.printDowngradePlan(plan); err != nil {
			return err
		}
		if refusal := refusalOf(plan); refusal != "" && !d.Force {
			return cli.Refuse(fmt.Errorf("%s. Nothing was changed. To take a checkpoint and downgrade anyway, add --force", refusal))
		}
		d.Yes = d.Yes || d.Force && !d.DryRun
		if unchanged := plan.GetFrom() == plan.GetTo() && len(plan.GetFeatures()) == 0; !unchanged || d.DryRun {
			if ok, err := d.Confirm(ctx, &d.AdminFlags, "downgrade to "+plan.GetTo()); !ok {
				return err
			}
		}
		return d.apply(ctx, api, plan)
	})
}

// refusalOf returns the reason why a plan needs --force, or "" if it does not.
func refusalOf(plan *adminpb.DowngradePlan) string {
	if len(plan.GetLosses()) > 0 {
		return plan.GetRefusal() + ", as listed in the plan"
	}
	return plan.GetRefusal()
}

func (d *downgradeToCommand) plan(ctx context.Context, api cli.API) (*adminpb.DowngradePlan, error) {
	stream, err := api.PlanDowngrade(ctx, &adminpb.PlanDowngradeRequest{To: d.To})
	if err != nil {
		return nil, err
	}
	bar := cli.NewProgressBar(os.Stderr)
	defer bar.Clear()
	for {
		resp, err := stream.Recv()
		switch {
		case err != nil:
			return nil, err
		case resp.GetPlan() != nil:
			return resp.GetPlan(), nil
		}
		p := resp.GetProgress()
		bar.Draw(int(p.GetShardsDone()), int(p.GetShards()), "planning: %d records read", p.GetRecords())
	}
}

func (d *downgradeToCommand) printDowngradePlan(plan *adminpb.DowngradePlan) error {
	if d.IsData() {
		plan.Text, plan.Summary = "", ""
		return d.PrintData(plan)
	}
	text, width := plan.GetSummary(), 80
	switch {
	case d.Output == "wide":
		text, width = plan.GetText(), 1<<20
	case len(plan.GetLosses())+len(plan.GetIgnored()) > 0:
		text += "To see the records, add -o wide.\n"
	}
	for line := range strings.Lines(text) {
		if _, err := fmt.Println(cli.Advice(cli.WrapIndented(strings.TrimSuffix(line, "\n"), width))); err != nil {
			return err
		}
	}
	return nil
}

// apply requests the downgrade and shows its progress until all records are rewritten. The plan may be nil.
func (d *downgradeToCommand) apply(ctx context.Context, api cli.API, plan *adminpb.DowngradePlan) error {
	stream, err := api.Downgrade(ctx, &adminpb.DowngradeRequest{To: d.To, Force: d.Force})
	if err != nil {
		return err
	}
	bar := cli.NewProgressBar(os.Stderr)
	defer bar.Clear()
	var latest *adminpb.Rewrite
	printedProblem := ""
	for {
		resp, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			bar.Clear()
			return d.printOutcome(latest, plan)
		case err != nil && latest != nil && status.Code(err) == codes.Unavailable:
			return fmt.Errorf("the connection to kcoord on %s broke: the downgrade continues when kcoord runs again, or on the next leader of its quorum (see kcoord downgrade status)", d.Admin)
		case err != nil:
			return err
		}
		switch {
		case resp.GetStarted() != nil:
			bar.Clear()
			if err := d.printStarted(resp.GetStarted()); err != nil {
				return err
			}
		case resp.GetRewrite() != nil:
			latest = resp.GetRewrite()
			done, total := rewriteProgress(latest)
			bar.Draw(done, total, "%s", formatRewrite(latest))
			if problem := latest.GetProblem(); problem != "" && problem != printedProblem {
				bar.PrintAbove("kcoord: %s: retrying", table.Plain(problem))
				printedProblem = problem
			}
		default:
			p := resp.GetProgress()
			bar.Draw(int(p.GetShardsDone()), int(p.GetShards()), "planning: %d records read", p.GetRecords())
		}
	}
}

func (d *downgradeToCommand) printStarted(s *adminpb.DowngradeStarted) error {
	switch {
	case d.IsData():
		return d.PrintData(s)
	case s.GetUnchanged():
		return d.PrintNote("kcoord is already at this version: nothing was changed.")
	}
	if s.GetCheckpoint() == "" {
		return nil
	}
	return d.PrintNote(fmt.Sprintf("Checkpoint, %s:\n  %s", cli.FormatBytes(s.GetCheckpointBytes()), table.Plain(s.GetCheckpoint())))
}

func (d *downgradeToCommand) printOutcome(r *adminpb.Rewrite, plan *adminpb.DowngradePlan) error {
	switch {
	case r == nil:
		return nil
	case d.IsData():
		return d.PrintData(r)
	}
	fmt.Printf("Downgraded to %s: %s rewritten, %d deleted.\n", r.GetTo(), table.Count(r.GetRewritten(), "record"), r.GetDeleted())
	return errors.Join(printLost(r), d.PrintNote(undoOfDowngrade(r, plan)))
}

// undoOfDowngrade tells the user how to undo a finished downgrade. The advice depends on whether the downgrade lost data. r
// reports the losses in the records that the downgrade rewrote, but it misses a record that a client replaced first. So the
// losses that the plan predicted count too.
func undoOfDowngrade(r *adminpb.Rewrite, plan *adminpb.DowngradePlan) string {
	upgrade := "To undo the downgrade, leave kcoord running and run\n  " + shell.Command("kcoord upgrade --to %s", r.GetFrom())
	if len(r.GetLost())+len(plan.GetLosses()) == 0 || r.GetCheckpoint() == "" {
		return upgrade
	}
	return upgrade + "\nClients can then use the newer protocols again, but the lost data does not return.\n" +
		"If you need that data, stop kcoord and run the following command instead.\n" + cli.TiedBrokersWarning + "\n" +
		"A quorum needs more steps: https://github.com/kcoord/kcoord/blob/main/docs/coordinator/downgrades.md#in-a-quorum\n  " +
		shell.Command("kcoord downgrade restore %s", r.GetCheckpoint())
}
