package txns

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/text/table"
)

type retireCommand struct {
	Patterns  []string       `arg:"" name:"pattern" sep:"none" help:"Transactional ids, or regular expressions (RE2) that must match the whole id, for example 'billing-.*'."`
	UnusedFor *time.Duration `placeholder:"DURATION" help:"Retire only the ids that are known to be unused for this long, for example 10m or 1d."`
	cli.ChangeFlags
}

const retireCost = "A producer that still has one of these ids is fenced, and must start again. Committed transactions stay."

// Run prints the plan and applies it.
func (c *retireCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if c.UnusedFor != nil && *c.UnusedFor < 0 {
		return usererror.Errorf("--unused-for is negative: give a time such as 10m")
	}
	return a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		ids, err := c.selectIDs(ctx, api)
		if err != nil {
			return err
		}
		var since *int64
		if c.UnusedFor != nil {
			now, err := api.EarlierNow(ctx)
			if err != nil {
				return err
			}
			since = new(now.Add(-*c.UnusedFor).UnixMilli())
		}
		plan, err := callInParts(ctx, api.PlanRetirement, ids, since, "planning")
		if err != nil {
			return err
		}
		if err := printRetirements(a, plan); err != nil {
			return err
		}
		refused, planned := idsWith(plan, coordinator.MoveRefused), idsWith(plan, coordinator.MovePlanned)
		if len(planned) == 0 {
			return cli.JoinErrors([]error{a.PrintNote("Nothing was retired."), refuseRetirement(refused)})
		}
		if err := a.PrintNote(retireCost); err != nil {
			return err
		}
		if ok, err := c.Confirm(ctx, a, "retire "+countIDs(planned)); !ok {
			return cli.JoinErrors([]error{err, refuseRetirement(refused)})
		}
		results, err := callInParts(ctx, api.ApplyRetirement, planned, since, "retiring")
		if printErr := printRetired(a, results); err == nil && printErr != nil {
			return printErr
		}
		if err != nil {
			return fmt.Errorf("%w: run the command again for the other ids", a.ConvertError(err))
		}
		for _, r := range results {
			if r.GetDetail() != "" {
				refused = append(refused, r.GetTransactionalId())
			}
		}
		return refuseRetirement(refused)
	})
}

// selectIDs returns the transactional ids that match one of the command's patterns. It searches both kcoord's ids and the
// broker's.
func (c *retireCommand) selectIDs(ctx context.Context, api cli.API) (ids []string, _ error) {
	selector, err := cli.NewSelector(c.Patterns)
	if err != nil {
		return nil, err
	}
	resp, err := cli.Call(ctx, api.ListTransactions, &adminpb.ListTransactionsRequest{Pattern: selector.ListPattern(), Broker: true})
	switch reason := resp.GetBrokerUnknown(); {
	case err != nil:
		return nil, err
	case cli.IsHidden(reason): // kcoord's account may not describe some ids; only warn, so that the visible ones can be retired
		cli.PrintWarnings([]string{"the list of the broker's transactional ids may be incomplete: " + reason})
	case reason != "":
		return nil, fmt.Errorf("nothing was changed, because the broker's transactional ids cannot be listed: %s", reason)
	}
	for _, x := range slices.Concat(resp.GetTransactions(), resp.GetBrokerTransactions()) {
		ids = append(ids, x.GetTransactionalId())
	}
	slices.Sort(ids)
	return selector.Select("transactional id", ids)
}

type retirementCall func(context.Context, *adminpb.RetirementRequest, ...grpc.CallOption) (*adminpb.RetirementResponse, error)

// callInParts splits the transactional ids over several calls, and shows a progress bar. After an error, it still returns the
// answers of the earlier calls.
func callInParts(ctx context.Context, call retirementCall, ids []string, since *int64, doing string) (all []*adminpb.Retirement, _ error) {
	const idsPerCall = 128
	bar := cli.NewProgressBar(os.Stderr)
	defer bar.Clear()
	for part := range slices.Chunk(ids, idsPerCall) {
		bar.Draw(len(all), len(ids), "%s", doing)
		resp, err := call(ctx, &adminpb.RetirementRequest{TransactionalIds: part, UnusedSinceMs: since})
		if err != nil {
			return all, err
		}
		all = append(all, resp.GetRetirements()...)
	}
	return all, nil
}

// printRetirements prints a plan. Many ids may share a reason, so the reasons follow the table as numbered notes.
func printRetirements(a *cli.AdminFlags, plan []*adminpb.Retirement) error {
	if a.IsData() {
		return a.PrintData(&adminpb.RetirementResponse{Retirements: plan})
	}
	t := table.New("TRANSACTIONAL-ID", "STATE", "LAST-USED", "OWNER", "PLAN")
	var reasons []string
	for _, r := range plan {
		verdict := "retire"
		switch coordinator.MoveStatus(r.GetStatus()) {
		case coordinator.MoveUnchanged:
			verdict = "already retired"
		case coordinator.TxnSkipped:
			verdict = "keep"
		case coordinator.MoveRefused:
			reason := table.Plain(r.GetDetail())
			if !slices.Contains(reasons, reason) {
				reasons = append(reasons, reason)
			}
			verdict = fmt.Sprintf("refused (%d)", slices.Index(reasons, reason)+1)
		default:
		}
		t.Row(r.GetTransactionalId(), r.GetState(), formatLastUse(r.LastUsedMs), r.GetOwner(), verdict)
	}
	if err := a.PrintTable(t, "There is nothing to retire."); err != nil {
		return err
	}
	for i, reason := range reasons {
		if err := a.PrintNote(fmt.Sprintf("(%d) Refused: %s.", i+1, reason)); err != nil {
			return err
		}
	}
	return nil
}

// printRetired prints the results that differ from the plan, and counts the others.
func printRetired(a *cli.AdminFlags, results []*adminpb.Retirement) error {
	if a.IsData() {
		return a.PrintData(&adminpb.RetirementResponse{Retirements: results})
	}
	var text strings.Builder
	for _, r := range results {
		if r.GetStatus() == string(coordinator.TxnSkipped) {
			text.WriteString(table.Plain(r.GetTransactionalId()) + ": kept, because it was used after the plan\n")
		} else if r.GetDetail() != "" {
			text.WriteString(table.Plain(r.GetTransactionalId()+": "+r.GetStatus()+": "+r.GetDetail()) + "\n")
		}
	}
	return a.PrintNote(text.String() + "Retired " + countIDs(idsWith(results, coordinator.TxnRetired)) + ".")
}

func formatLastUse(millis *int64) string {
	if millis == nil {
		return "unknown"
	}
	return cli.FormatLagTime(new(max(time.Since(time.UnixMilli(*millis)).Round(time.Second).Seconds(), 0))) + " ago"
}

func idsWith(all []*adminpb.Retirement, s coordinator.MoveStatus) (ids []string) {
	for _, r := range all {
		if r.GetStatus() == string(s) {
			ids = append(ids, r.GetTransactionalId())
		}
	}
	return ids
}

func countIDs(ids []string) string { return table.Count(int64(len(ids)), "transactional id") }

// refuseRetirement returns an error that lists the transactional ids whose retirement was refused, or nil if ids is empty.
func refuseRetirement(ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	return cli.Refuse(fmt.Errorf("not done for %s: %s", countIDs(ids), table.List(ids, len(ids), 3, table.Plain)))
}
