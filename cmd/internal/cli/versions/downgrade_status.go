package versions

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

type downgradeStatusCommand struct{ cli.AdminFlags }

// Run prints the finalized versions and the state of the latest downgrade.
func (d *downgradeStatusCommand) Run(ctx context.Context) error {
	return d.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.DescribeVersions(ctx, &adminpb.DescribeVersionsRequest{})
		if err != nil {
			return err
		}
		if d.IsData() {
			return d.PrintData(resp)
		}
		fmt.Printf("metadata.version %s\n", resp.GetMetadataVersion())
		for _, f := range slices.Sorted(maps.Keys(resp.GetFeatures())) {
			fmt.Printf("%s %d\n", f, resp.GetFeatures()[f])
		}
		printClusterFeatures(resp.GetClusterFeatures())
		if err := d.printRefusal(resp.GetRefusedDowngrade()); err != nil {
			return err
		}
		r := resp.GetRewrite()
		what := fmt.Sprintf("from %s to %s", r.GetFrom(), r.GetTo())
		if r.GetFrom() == r.GetTo() {
			what = "of features at " + r.GetTo()
		}
		switch {
		case r == nil:
			return nil
		case r.GetUnderWay():
			fmt.Printf("Downgrade %s in progress: %d of %d shards, %s.\n", what, r.GetShardsDone(), r.GetShards(), formatRewrite(r))
		default:
			fmt.Printf("Latest downgrade, %s: %s.\n", what, formatRewrite(r))
		}
		if r.GetCheckpoint() != "" {
			fmt.Printf("Checkpoint, initially %s:\n  %s\n", cli.FormatBytes(r.GetCheckpointBytes()), table.Plain(r.GetCheckpoint()))
		}
		err = printLost(r)
		if !r.GetUnderWay() && r.GetFrom() != r.GetTo() && r.GetTo() == resp.GetMetadataVersion() {
			fmt.Println(cli.Advice(undoOfDowngrade(r, nil)))
		}
		return err
	})
}

func printClusterFeatures(c *adminpb.ClusterFeatures) {
	if len(c.GetTooLow()) > 0 {
		fmt.Print("The levels above are those of kcoord's own records.\n\n")
	}
	for _, low := range c.GetTooLow() {
		fmt.Println(cli.Advice(cli.WrapText(table.Plain(low.GetText()), 80)))
		if low.GetCommand() != "" {
			fmt.Println("  " + table.Plain(low.GetCommand()))
		}
	}
}

// printRefusal prints a row for each group or transactional id that has blocked a downgrade, and the reasons as numbered notes.
func (d *downgradeStatusCommand) printRefusal(r *adminpb.RefusedDowngrade) error {
	if r == nil {
		return nil
	}
	fmt.Printf("\nAt %s, kcoord refused the downgrade to %s:\n", cli.UTCTime(r.GetAtMs()), table.Plain(r.GetRequest()))
	t, notes := table.New("NAME", "RECORDS-AT", "REASON"), ""
	for i, o := range r.GetObstacles() {
		number, where, note := fmt.Sprintf("(%d)", i+1), "kcoord", o.GetReason()+"."
		if o.GetAtBrokers() {
			where = "brokers"
		}
		for _, name := range o.GetNames() {
			t.Row(name, where, number)
		}
		if o.GetHasMore() {
			note += " The table has only the first names."
		}
		notes += cli.WrapText(table.Plain(number+" "+strings.ToUpper(note[:1])+note[1:]+" "+o.GetRemedy()), 80) + "\n"
	}
	if err := d.PrintTable(t, ""); err != nil {
		return err
	}
	return d.PrintNote(notes + "Then repeat the downgrade, which also updates this table.\n")
}

// rewriteProgress returns how many records have been rewritten or deleted, and how many were planned. If nothing was planned, it
// counts shards instead. While the rewrite is running, done < total holds, even if it has rewritten more records than planned.
func rewriteProgress(r *adminpb.Rewrite) (done, total int) {
	if total = int(r.GetPlanned()); total == 0 {
		return int(r.GetShardsDone()), int(r.GetShards())
	}
	done = min(int(r.GetRewritten()+r.GetDeleted()), total)
	if r.GetUnderWay() {
		done = min(done, total-1)
	}
	return done, total
}

// formatRewrite describes the state of a rewrite in a few words.
func formatRewrite(r *adminpb.Rewrite) string {
	switch {
	case r.GetProblem() != "":
		return "retrying: " + table.Plain(r.GetProblem())
	case r.GetWaiting() > 0:
		return fmt.Sprintf("waiting for transactions in %s", table.Count(int64(r.GetWaiting()), "shard"))
	}
	return fmt.Sprintf("%s rewritten, %d deleted", table.Count(r.GetRewritten(), "record"), r.GetDeleted())
}

// printLost prints how often each kind of data was lost in a downgrade.
func printLost(r *adminpb.Rewrite) error {
	if len(r.GetLost()) == 0 {
		return nil
	}
	fmt.Println("Lost:")
	for _, kind := range slices.Sorted(maps.Keys(r.GetLost())) {
		fmt.Printf("  %8d  %s\n", r.GetLost()[kind], kind)
	}
	_, err := fmt.Printf("This report lists the affected records:\n  %s\n", table.Plain(r.GetReport()))
	return err
}
