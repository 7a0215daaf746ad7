package txns

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

type findHangingCommand struct {
	Topic []string `sep:"none" placeholder:"TOPIC[:P,P]" help:"Search only this topic, optionally with partitions. May be repeated."`
}

// Run prints the hanging transactions, and how to end them.
func (h *findHangingCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	partitions, err := cli.ParseTopics(h.Topic)
	if err != nil {
		return err
	}
	req := &adminpb.FindHangingRequest{Partitions: partitions}
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.FindHanging(ctx, req)
		if err != nil {
			return err
		}
		return printHanging(a, resp)
	})
}

// printHanging prints the hanging transactions. It returns an error if some partitions could not be searched, because
// these may have hanging transactions, too.
func printHanging(a *cli.AdminFlags, resp *adminpb.FindHangingResponse) error {
	t := table.New("TOPIC", ">PARTITION", ">FROM", "PRODUCER", "LAST-WRITE", "ID")
	for _, x := range resp.GetHanging() {
		t.Row(x.GetTopic(), strconv.Itoa(int(x.GetPartition())), strconv.FormatInt(x.GetStartOffset(), 10),
			formatProducer(x.GetProducerId(), x.GetProducerEpoch()), cli.FormatTime(x.GetLastMs())[:len("2006-01-02T15:04:05")], x.GetTransactionalId())
	}
	var incomplete error
	empty := "no hanging transactions"
	if missing := resp.GetNotAsked(); len(missing) > 0 {
		empty = "no hanging transactions in the partitions that could be searched"
		incomplete = fmt.Errorf("some partitions could not be searched: %s", strings.Join(missing, "; "))
	}
	if err := a.Print(resp, t, empty); err != nil || a.IsData() {
		return cli.JoinErrors([]error{err, incomplete})
	}
	fmt.Print(cli.Advice(hangingAdvice(resp.GetHanging())))
	return incomplete
}

// hangingAdvice returns the advice for hanging transactions, with an abort command for each. For a transaction that kcoord may
// have committed, it gives only the flags that identify the transaction, so that the operator chooses between commit and abort.
func hangingAdvice(hanging []*adminpb.HangingTransaction) (text string) {
	var aborts, doubts strings.Builder
	for _, x := range hanging {
		if x.GetAbort() != "" {
			fmt.Fprintln(&aborts, table.Plain(x.GetAbort()))
			continue
		}
		fmt.Fprintln(&doubts, table.Plain(shell.Command("  --topic %s --partition %s --producer-id %s --producer-epoch %s",
			x.GetTopic(), x.GetPartition(), x.GetProducerId(), x.GetProducerEpoch())))
	}
	if doubts.Len() > 0 {
		text += "\nkcoord may have committed a part of each of these transactions.\n" +
			"If the application's log shows that its last transaction was committed, run kcoord txns commit with these flags.\n" +
			"Otherwise replace \"commit\" with \"abort\".\n" + doubts.String()
	}
	if aborts.Len() > 0 {
		text += "\nIf a commit has succeeded, or is in a checkpoint of Flink, replace \"abort\" with \"commit\".\n" +
			"After a restore, first follow the steps that kcoord txns in-doubt prints.\n" +
			"To abort them, run these commands:\n" + aborts.String()
	}
	return text
}
