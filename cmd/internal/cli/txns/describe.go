package txns

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

type describeCommand struct {
	IDs     []string `arg:"" optional:"" name:"id" help:"Transactional ids."`
	Pattern []string `sep:"none" placeholder:"REGEXP" help:"Select kcoord's transactional ids that match this regular expression (RE2) completely. May be repeated."`
}

// selectIDs returns the transactional ids named on the command line. If there are patterns, it returns the matching ids that
// kcoord owns instead.
func (d *describeCommand) selectIDs(ctx context.Context, api cli.API) (ids []string, _ error) {
	if len(d.Pattern) == 0 {
		return d.IDs, nil
	}
	selector, err := cli.NewSelector(d.Pattern)
	if err != nil {
		return nil, err
	}
	resp, err := api.ListTransactions(ctx, &adminpb.ListTransactionsRequest{Pattern: selector.ListPattern()})
	if err != nil {
		return nil, err
	}
	for _, x := range resp.GetTransactions() {
		if selector.Matches(x.GetTransactionalId()) {
			ids = append(ids, x.GetTransactionalId())
		}
	}
	return ids, selector.CheckEachMatches("transactional id of kcoord", ids)
}

// Run prints a paragraph for each transactional id.
func (d *describeCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if (len(d.IDs) == 0) == (len(d.Pattern) == 0) {
		return usererror.Errorf("either name the transactional ids, or select them with --pattern")
	}
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		ids, err := d.selectIDs(ctx, api)
		if err != nil {
			return err
		}
		resp, err := api.DescribeTransactions(ctx, &adminpb.DescribeTransactionsRequest{TransactionalIds: ids})
		if err != nil {
			return err
		}
		var errs []error
		if a.IsData() {
			errs = append(errs, a.PrintData(resp))
		}
		for i, x := range resp.GetTransactions() {
			if x.GetAtBroker() && x.GetWaitingFor() != "" {
				errs = append(errs, usererror.Errorf("the broker still owns transactional id %q: until it has moved, use Kafka's tools on it", x.GetTransactionalId()))
			} else if x.GetAtBroker() && api.WatchesOnly(ctx) {
				errs = append(errs, usererror.Errorf("the broker owns transactional id %q: use Kafka's tool kafka-transactions on it", x.GetTransactionalId()))
			} else if x.GetAtBroker() {
				errs = append(errs, usererror.Errorf("%s", admin.AtBroker(x.GetTransactionalId(), true)))
			} else if !x.GetExists() && !x.GetQuarantined() {
				errs = append(errs, usererror.Errorf("there is no transactional id %q", x.GetTransactionalId()))
			}
			if a.IsData() {
				continue
			}
			if i > 0 {
				fmt.Println()
			}
			if err := describeTransaction(a, x); err != nil {
				return err
			}
			describeDoubts(ctx, api, x.GetInDoubt())
		}
		return cli.JoinErrors(errs)
	})
}

// describeTransaction prints a line for each property, and a table of the partitions.
func describeTransaction(a *cli.AdminFlags, x *adminpb.DescribedTransaction) error {
	id := table.Plain(x.GetTransactionalId())
	line := func(name, value string) {
		if value != "" {
			fmt.Printf("  %-9s %s\n", name, table.Plain(value))
		}
	}
	if x.GetAtBroker() {
		fmt.Printf("%s: at the broker\n", id)
		line("move", formatWaitingMove(x))
		return nil
	}
	if !x.GetExists() && !x.GetQuarantined() {
		fmt.Printf("%s: does not exist\n", id)
		return nil
	}
	fmt.Printf("%s: %s\n", id, x.GetState())
	if !x.GetQuarantined() {
		line("producer", formatProducer(x.GetProducerId(), x.GetProducerEpoch()))
	}
	if x.GetRetired() {
		line("used by", "nobody: it is retired")
	} else if x.OwnerClientId != nil {
		line("used by", fmt.Sprintf("client %s at %s, last request %s", x.GetOwnerClientId(), x.GetOwnerHost(), cli.FormatTime(x.GetHeardMs())))
	} else {
		line("used by", "no request since kcoord's last start or failover")
	}
	if x.StartedMs != nil {
		line("since", cli.FormatTime(x.GetStartedMs()))
	}
	if !x.GetQuarantined() {
		line("timeout", (time.Duration(x.GetTimeoutMs()) * time.Millisecond).String())
	}
	line("groups", strings.Join(x.GetGroups(), ", "))
	line("waits for", cli.Advice(x.GetPending()))
	line("move", formatWaitingMove(x))
	if x.GetBypass() != "" {
		line("bypassed", x.GetBypass()+". kcoord cannot fence it: stop it, or point it at kcoord")
	} else if x.GetBypassUnknown() != "" {
		line("warning", "kcoord cannot tell whether a producer uses this id directly at the broker: "+x.GetBypassUnknown())
	}
	if len(x.GetPartitions()) == 0 || x.GetState() == admin.StateInDoubt { // describeDoubts prints the partitions in doubt
		return nil
	}
	fmt.Println()
	return a.PrintTable(partitionTable(x.GetPartitions()), "")
}

// formatWaitingMove describes the pending change of a transactional id's owner. It returns "" if there is none.
func formatWaitingMove(x *adminpb.DescribedTransaction) string {
	switch {
	case x.GetWaitingFor() == "":
		return ""
	case x.GetMoveProblem() != "":
		return fmt.Sprintf("to %s, waiting after a failed attempt: %s", x.GetWaitingFor(), cli.Advice(x.GetMoveProblem()))
	}
	return fmt.Sprintf("to %s, waiting until its producer starts again, or ends a transaction of version 2", x.GetWaitingFor())
}

func partitionTable(partitions []*adminpb.TopicPartitions) *table.Table {
	t := table.New("TOPIC", "PARTITIONS")
	for _, p := range partitions {
		t.Row(p.GetTopic(), cli.FormatRanges(p.GetPartitions()))
	}
	return t
}

// formatProducer formats a producer id and its epoch in the same way as the events of kcoord txns explain.
func formatProducer(id int64, epoch int32) string { return fmt.Sprintf("%d/%d", id, epoch) }
