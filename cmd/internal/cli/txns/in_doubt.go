package txns

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

const doubtSteps = `
Consumers with read_committed wait for these transactions. kcoord's data lacks
their decisions, so look in the log of each application.
1. Commit each one whose commit has succeeded, or is in a checkpoint of Flink:
     kcoord txns commit --producer-id PRODUCER-ID
2. Abort all others:
     kcoord txns abort --in-doubt
`

type inDoubtCommand struct{}

// Run prints the open transactions whose decision to commit or abort a restore may have lost, and how to end them.
func (inDoubtCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	resp, err := listInDoubt(ctx, a)
	if err != nil {
		return err
	}
	if err := printInDoubt(a, resp); err != nil {
		return err
	}
	if all := resp.GetTransactions(); len(all) > 0 && !a.IsData() {
		fmt.Print(cli.Advice(doubtSteps))
		for _, p := range all {
			if p.GetMayBeCommit() {
				fmt.Printf("Step 2 leaves out producer id %d, because %s.\n", p.GetProducerId(), mayBeCommit)
			}
		}
	}
	return incompleteError(resp)
}

const mayBeCommit = "a part of its transaction may already be committed or aborted"

const doubtDecision = `Commit it if the application's log or a checkpoint of Flink shows its commit:
  kcoord txns commit --producer-id %[1]d
Otherwise abort it:
  kcoord txns abort --producer-id %[1]d
`

// describeDoubts prints a paragraph for each transaction in doubt, with the groups that it blocks and the commands that end it.
func describeDoubts(ctx context.Context, api cli.API, doubts []*adminpb.AbortPlan) {
	ctx, cancel := context.WithTimeout(ctx, cli.CallTimeout)
	defer cancel()
	for _, p := range doubts {
		fmt.Printf("\nThe transaction of producer id %d is in doubt. It blocks read_committed consumers:\n", p.GetProducerId())
		for _, t := range p.GetPartitions() {
			fmt.Printf("  topic     %s, partitions %s\n", table.Plain(t.GetTopic()), cli.FormatRanges(t.GetPartitions()))
		}
		readers, _ := cli.FindReaders(ctx, api, []cli.Transaction{p}) // after an error, all groups count as unchecked
		blocked := readers.BlockedBy(p)
		for _, id := range blocked.Groups {
			fmt.Printf("  group     %s\n", table.Plain(id))
		}
		if blocked.HasUnchecked {
			fmt.Println("  kcoord has not checked all groups that read these topics.")
		}
		if p.GetMayBeCommit() {
			fmt.Println("A part of it may already be committed or aborted.")
		}
		fmt.Print(cli.Advice(fmt.Sprintf(doubtDecision, p.GetProducerId())))
	}
}

func listInDoubt(ctx context.Context, a *cli.AdminFlags) (resp *adminpb.ListInDoubtResponse, err error) {
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		resp, err = api.ListInDoubt(ctx, &adminpb.ListInDoubtRequest{})
		return err
	})
	return resp, err
}

func printInDoubt(a *cli.AdminFlags, resp *adminpb.ListInDoubtResponse) error {
	t := table.New("TRANSACTIONAL-ID", ">PRODUCER-ID", "TOPIC", ">PARTITION", ">FROM-OFFSET")
	for _, p := range resp.GetTransactions() {
		for _, row := range recordRows(p) {
			t.Row(append([]string{p.GetTransactionalId(), strconv.FormatInt(p.GetProducerId(), 10)}, row...)...)
		}
	}
	empty := "no transactions in doubt"
	if resp.GetIncomplete() != "" {
		empty += " in the partitions that could be searched"
	}
	return a.Print(resp, t, empty)
}

func incompleteError(resp *adminpb.ListInDoubtResponse) error {
	if resp.GetIncomplete() == "" {
		return nil
	}
	return fmt.Errorf("further transactions may be in doubt: %s", resp.GetIncomplete())
}

// leaveOutCommits removes from resp the transactions that kcoord itself may have committed, and returns an error for each. The
// caller aborts the transactions that remain in resp, and must not reverse a decision to commit.
func leaveOutCommits(resp *adminpb.ListInDoubtResponse) (errs []error) {
	resp.Transactions = slices.DeleteFunc(resp.Transactions, func(p *adminpb.AbortPlan) bool {
		if id := p.GetProducerId(); p.GetMayBeCommit() {
			errs = append(errs, cli.Refuse(fmt.Errorf("left out producer id %d, because %s: run kcoord txns commit or kcoord txns abort with --producer-id %d", id, mayBeCommit, id)))
		}
		return p.GetMayBeCommit()
	})
	return errs
}

func (c *abortCommand) abortInDoubt(ctx context.Context, a *cli.AdminFlags) error {
	resp, err := listInDoubt(ctx, a)
	if err != nil {
		return err
	}
	leftOut := leaveOutCommits(resp)
	errs, plans := append([]error{incompleteError(resp)}, leftOut...), resp.GetTransactions()
	if len(plans) == 0 && len(leftOut) > 0 && !a.IsData() {
		return cli.JoinErrors(errs)
	}
	if err := printInDoubt(a, resp); err != nil || len(plans) == 0 {
		return cli.JoinErrors(append(errs, err))
	}
	if err := a.PrintNote("Effect of the abort: these records are discarded.\n" + sentenceLines(plans[0].GetAdvice())); err != nil {
		return err
	}
	if ok, err := c.Confirm(ctx, a, "abort "+table.Count(int64(len(plans)), "transaction")); !ok {
		return cli.JoinErrors(append(errs, err))
	}
	var aborted int64
	for _, plan := range plans {
		if err = applyAbort(ctx, a, plan); err != nil {
			break
		}
		aborted++
	}
	return cli.JoinErrors(append(errs, err, a.PrintNote("Aborted "+table.Count(aborted, "transaction")+".")))
}
