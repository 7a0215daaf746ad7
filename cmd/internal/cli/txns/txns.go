// Package txns implements kcoord txns, which lists, explains, moves and ends transactions.
package txns

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/moves"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Command is kcoord txns.
type Command struct {
	cli.AdminFlags

	List        listCommand        `cmd:"" help:"List transactional ids, their owners, and when they were last used."`
	Describe    describeCommand    `cmd:"" help:"Show the producer, partitions and timeout of transactions, and what they wait for."`
	Take        moves.TakeTxns     `cmd:"" help:"Move transactional ids from the broker to kcoord. Each id moves when its producer restarts, or earlier if that is safe."`
	GiveBack    moves.GiveBackTxns `cmd:"" help:"Move transactional ids from kcoord to the broker. Each id moves when its producer restarts, or earlier if that is safe."`
	Retire      retireCommand      `cmd:"" help:"Declare that transactional ids will not be used again, and fence their producers. Retired ids no longer block a rollback or a move."`
	Abort       abortCommand       `cmd:"" help:"Abort an open or hanging transaction, or all that are in doubt."`
	Commit      commitCommand      `cmd:"" help:"Commit an open or hanging transaction whose producer has promised the commit, as Flink does in a checkpoint."`
	InDoubt     inDoubtCommand     `cmd:"" help:"List the open transactions whose decision kcoord's data lacks, as after a restore."`
	FindHanging findHangingCommand `cmd:"" help:"Find hanging transactions: they are open in a partition, but no coordinator will end them."`
	Quarantined quarantinedCommand `cmd:"" help:"List transactional ids with a record that cannot be read."`
	Explain     explainCommand     `cmd:"" help:"Show which client fenced a producer, when and why."`
}

type listCommand struct {
	State      []string       `placeholder:"STATE" help:"List only transactions in these states (Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort, InDoubt)."`
	ProducerID []int64        `placeholder:"ID" help:"List only transactions of these producer ids."`
	LongerThan *time.Duration `placeholder:"DURATION" help:"List only transactions that have been open for longer than this, for example 10m or 1d."`
	Pattern    string         `placeholder:"REGEXP" help:"List only transactional ids that match this regular expression (RE2) completely."`
	cli.OwnerFlag
}

// Run lists transactional ids.
func (l *listCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	req := &adminpb.ListTransactionsRequest{
		States: l.State, ProducerIds: l.ProducerID, Pattern: l.Pattern, Broker: l.WantsBroker(), Bypasses: l.WantsKcoord(), Uses: true,
	}
	if l.LongerThan != nil {
		ms := l.LongerThan.Milliseconds()
		req.LongerThanMs = &ms
	}
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListTransactions(ctx, req)
		if err != nil {
			return err
		}
		if !l.WantsKcoord() {
			resp.Transactions, resp.InDoubt = nil, nil
		}
		all := slices.Concat(resp.GetTransactions(), resp.GetBrokerTransactions())
		for _, p := range resp.GetInDoubt() { // the transactions of earlier producers and of unknown ids need rows of their own
			if !slices.ContainsFunc(all, func(x *adminpb.ListedTransaction) bool { return x.GetProducerId() == p.GetProducerId() }) {
				all = append(all, &adminpb.ListedTransaction{TransactionalId: p.GetTransactionalId(), State: p.GetState(), ProducerId: p.GetProducerId(), Owner: admin.OwnerKcoord})
			}
		}
		slices.SortStableFunc(all, func(a, b *adminpb.ListedTransaction) int {
			return cmp.Compare(a.GetTransactionalId(), b.GetTransactionalId())
		})
		t := table.New("TRANSACTIONAL-ID", "STATE", ">PRODUCER-ID", "LAST-USED", "OWNER")
		for _, x := range all {
			t.Row(x.GetTransactionalId(), x.GetState(), strconv.FormatInt(x.GetProducerId(), 10), formatLastUse(x.LastUsedMs), formatOwner(x))
		}
		reason, wanted := resp.GetBrokerUnknown(), l.OwnerFlag
		if len(all) == 0 && reason != "" {
			return a.FailEmptyList(resp, "transactional ids", reason)
		}
		if cli.IsHidden(reason) { // kcoord's account may not describe some ids. That can be intended, so it is no error even with --owner broker
			wanted = cli.OwnerFlag{}
		}
		return cmp.Or(a.Print(resp, t, "no transactions"), warnOfFailedMoves(all), warnOfUnknownBypasses(resp), wanted.WarnOfBroker("transactional ids", reason))
	})
}

// warnOfFailedMoves warns of the transactional ids that have failed to change their owner. It prints each reason once, because
// many ids may share it.
func warnOfFailedMoves(all []*adminpb.ListedTransaction) error {
	isPrinted := map[string]bool{"": true}
	for _, x := range all {
		if isPrinted[x.GetMoveProblem()] {
			continue
		}
		isPrinted[x.GetMoveProblem()] = true
		if _, err := fmt.Fprintf(os.Stderr, "Warning: transactional id %q could not move: %s\n", x.GetTransactionalId(), cli.Advice(table.Plain(x.GetMoveProblem()))); err != nil {
			return err
		}
	}
	return nil
}

// warnOfUnknownBypasses warns if kcoord cannot tell whether producers bypass it. It prints nothing if kcoord has also failed to
// list the broker's transactional ids, because that failure has its own warning.
func warnOfUnknownBypasses(resp *adminpb.ListTransactionsResponse) error {
	if resp.GetBypassUnknown() == "" || resp.GetBrokerUnknown() != "" {
		return nil
	}
	_, err := fmt.Fprintf(os.Stderr, "Warning: kcoord cannot tell whether producers use its ids directly at the broker: %s\n", table.Plain(resp.GetBypassUnknown()))
	return err
}

func formatOwner(x *adminpb.ListedTransaction) string {
	owner := cli.FormatOwner(x.GetOwner(), x.GetMovingTo())
	if x.GetMovingTo() != "" {
		return owner
	}
	if x.GetRetired() {
		owner += ", retired"
	}
	if x.GetBypass() != "" {
		owner += ", bypassed"
	}
	if x.GetWaitingFor() != "" {
		owner += ", waiting to move to " + x.GetWaitingFor()
	}
	if x.GetMoveProblem() != "" {
		owner += " after a failed attempt"
	}
	if x.GetNeedsKcoord() {
		owner += ", producer needs kcoord"
	}
	return owner
}
