package main

import (
	"context"
	"strconv"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/table"
)

type txnsCommand struct {
	adminFlags

	List        txnsListCommand        `cmd:"" help:"List transactional ids."`
	Describe    txnsDescribeCommand    `cmd:"" help:"Show the producer, partitions and timeout of transactions, and what they wait for."`
	Abort       txnsAbortCommand       `cmd:"" help:"Abort an open or hanging transaction."`
	Commit      txnsCommitCommand      `cmd:"" help:"Commit a hanging transaction that a restore has left in doubt."`
	FindHanging txnsFindHangingCommand `cmd:"" help:"Find open transactions in partitions that no coordinator will end."`
	Quarantined txnsQuarantinedCommand `cmd:"" help:"List transactional ids with a record that cannot be read."`
	Explain     txnsExplainCommand     `cmd:"" help:"Show which client fenced a producer, when and why."`
}

type txnsListCommand struct {
	State      []string       `placeholder:"STATE" help:"List only transactions in these states (Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort)."`
	ProducerID []int64        `placeholder:"ID" help:"List only transactions of these producer ids."`
	LongerThan *time.Duration `placeholder:"DURATION" help:"List only transactions that have been open for longer than this, for example 10m or 1d."`
	Pattern    string         `placeholder:"REGEXP" help:"List only transactional ids that match this regular expression (RE2) completely."`
}

// Run lists transactional ids.
func (l *txnsListCommand) Run(ctx context.Context, a *adminFlags) error {
	req := &adminpb.ListTransactionsRequest{States: l.State, ProducerIds: l.ProducerID, Pattern: l.Pattern}
	if l.LongerThan != nil {
		ms := l.LongerThan.Milliseconds()
		req.LongerThanMs = &ms
	}
	return a.callAPI(ctx, func(ctx context.Context, api api) error {
		resp, err := api.ListTransactions(ctx, req)
		if err != nil {
			return err
		}
		t := table.New("TRANSACTIONAL-ID", "STATE", ">PRODUCER-ID")
		for _, x := range resp.GetTransactions() {
			t.Row(x.GetTransactionalId(), x.GetState(), strconv.FormatInt(x.GetProducerId(), 10))
		}
		return a.print(resp, t, "no transactions")
	})
}
