package txns

import (
	"context"
	"fmt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/table"
)

type explainCommand struct {
	ID string `arg:"" help:"Transactional id."`
}

// Run prints the transactional id and the events of its producers.
func (e *explainCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ExplainTransaction(ctx, &adminpb.ExplainTransactionRequest{TransactionalId: e.ID})
		if err != nil {
			return err
		}
		if a.IsData() {
			return a.PrintData(resp)
		}
		if err := describeTransaction(a, resp.GetTransaction()); err != nil {
			return err
		}
		fmt.Println()
		switch {
		case len(resp.GetEvents()) > 0:
		case resp.GetHistoryOff():
			fmt.Println("No events since kcoord started.")
		default:
			fmt.Println("No events are known.")
		}
		for _, ev := range resp.GetEvents() {
			fmt.Printf("%s  %s\n  %s\n", cli.FormatTime(ev.GetAtMs()), ev.GetRule(), table.Plain(ev.GetWords()))
			if side := otherSide(ev); side != "" {
				fmt.Printf("  %s\n", table.Plain(side))
			}
			if ev.GetUser() != "" {
				fmt.Printf("  user: %s\n", table.Plain(ev.GetUser()))
			}
		}
		return nil
	})
}

// otherSide names the client that an event has fenced, or the one that has the id. It is empty if that client is unknown,
// or if the event's sentence names it.
func otherSide(ev *adminpb.TransactionEvent) string {
	if ev.GetOtherClientId() == "" && ev.GetOtherClientHost() == "" || ev.GetRule() == "timeout" {
		return ""
	}
	role := "fenced"
	if ev.GetRule() == "refused" {
		role = "used by"
	}
	return fmt.Sprintf("%s: %s", role, txn.Client{ID: ev.GetOtherClientId(), Host: ev.GetOtherClientHost(), Principal: ev.GetOtherPrincipal()}.Words())
}
