package txns

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/text/table"
)

type explainCommand struct {
	ID    string `arg:"" optional:"" help:"Transactional id. If there is no such id: a group, or else a regular expression (RE2) for whole ids."`
	Group string `help:"Explain this group's transactional ids. kcoord finds them in open transactions, in the group's history, and by the names that Kafka Streams uses."`
}

// Run prints transactional ids and the events of their producers.
func (e *explainCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if (e.ID == "") == (e.Group == "") {
		return usererror.Errorf("name either a transactional id or a pattern, or a group with --group")
	}
	return a.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		if e.Group != "" {
			ids, err := idsOfGroup(ctx, api, e.Group)
			if err != nil {
				return err
			}
			return explainAll(ctx, a, api, ids, fmt.Errorf("kcoord knows no transactional id of group %q: see kcoord txns list", e.Group))
		}
		resp, notFound := cli.Call(ctx, api.ExplainTransaction, &adminpb.ExplainTransactionRequest{TransactionalId: e.ID})
		switch {
		case notFound == nil && a.IsData():
			return a.PrintData(resp)
		case notFound == nil:
			return printExplanation(ctx, a, api, resp)
		case !isUnknownID(notFound):
			return notFound
		}
		ids, err := idsOfGroup(ctx, api, e.ID)
		if _, patternErr := regexp.Compile(e.ID); err == nil && patternErr == nil && len(ids) == 0 {
			ids, err = listIDs(ctx, api, e.ID)
		}
		if err != nil {
			return err
		}
		return explainAll(ctx, a, api, ids, notFound)
	})
}

// isUnknownID reports whether an error means that kcoord has neither the transactional id nor its history. That includes the
// error which says that the broker owns the id, because kcoord may give this answer for any id that it does not know.
func isUnknownID(err error) bool {
	return status.Code(err) == codes.NotFound || status.Code(err) == codes.FailedPrecondition
}

func listIDs(ctx context.Context, api cli.API, pattern string) (ids []string, _ error) {
	resp, err := cli.Call(ctx, api.ListTransactions, &adminpb.ListTransactionsRequest{Pattern: pattern, Broker: true})
	for _, x := range slices.Concat(resp.GetTransactions(), resp.GetBrokerTransactions()) {
		ids = append(ids, x.GetTransactionalId())
	}
	slices.Sort(ids)
	return slices.Compact(ids), err
}

// idsOfGroup returns the transactional ids that are known to belong to a group. Some may be missing, because an ordinary commit
// does not store its transactional id.
func idsOfGroup(ctx context.Context, api cli.API, group string) ([]string, error) {
	const ofStreams = `-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}-[0-9]+` // the process id and thread number that Kafka Streams appends to the group id
	ids, err := listIDs(ctx, api, regexp.QuoteMeta(group)+ofStreams)
	if err != nil {
		return nil, err
	}
	open, err := cli.Call(ctx, api.ListOpenTransactions, &adminpb.ListOpenTransactionsRequest{Limit: 1000})
	if err != nil {
		return nil, err
	}
	for _, x := range open.GetTransactions() {
		if slices.Contains(x.GetGroups(), group) {
			ids = append(ids, x.GetTransactionalId())
		}
	}
	past, err := cli.Call(ctx, api.ListGroupEvents, &adminpb.ListGroupEventsRequest{Group: group})
	if err != nil && !isUnknownID(err) {
		return nil, err
	}
	for _, ev := range past.GetEvents() {
		if id := ev.GetBy().GetTransactionalId(); id != "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// explainAll explains several transactional ids, in the order of their latest events. The parameter none is the error to return
// if kcoord knows no id in the list.
func explainAll(ctx context.Context, a *cli.AdminFlags, api cli.API, ids []string, none error) error {
	var all []*adminpb.ExplainTransactionResponse
	for _, id := range ids {
		resp, err := cli.Call(ctx, api.ExplainTransaction, &adminpb.ExplainTransactionRequest{TransactionalId: id})
		if err == nil {
			all = append(all, resp)
		} else if !isUnknownID(err) {
			return err
		}
	}
	latest := func(r *adminpb.ExplainTransactionResponse) (at int64) {
		for _, ev := range r.GetEvents() {
			at = ev.GetAtMs()
		}
		return at
	}
	slices.SortStableFunc(all, func(x, y *adminpb.ExplainTransactionResponse) int { return cmp.Compare(latest(x), latest(y)) })
	switch {
	case len(all) == 0:
		return none
	case a.IsData():
		return a.PrintData(&adminpb.ExplainedTransactions{Transactions: all})
	}
	for i, resp := range all {
		if i > 0 {
			fmt.Println()
		}
		if err := printExplanation(ctx, a, api, resp); err != nil {
			return err
		}
	}
	return nil
}

func printExplanation(ctx context.Context, a *cli.AdminFlags, api cli.API, resp *adminpb.ExplainTransactionResponse) error {
	if err := describeTransaction(a, resp.GetTransaction()); err != nil {
		return err
	}
	describeDoubts(ctx, api, resp.GetTransaction().GetInDoubt())
	fmt.Println()
	switch {
	case len(resp.GetEvents()) > 0:
	case resp.GetHistoryOff():
		fmt.Println("No events since kcoord started.")
	default:
		fmt.Println("No events are known.")
	}
	for _, ev := range resp.GetEvents() {
		fmt.Printf("%s  %s\n  %s\n", cli.FormatTime(ev.GetAtMs()), ev.GetRule(), cli.Advice(table.Plain(ev.GetWords())))
		if side := otherSide(ev); side != "" {
			fmt.Printf("  %s\n", table.Plain(side))
		}
		if ev.GetRemoval() != "" {
			fmt.Printf("  cause: the member %s\n", table.Plain(ev.GetRemoval()))
		}
		if next := ev.GetSuccessor(); next != nil {
			fmt.Printf("  %s\n", cli.FormatSuccessor(next))
		}
		if ev.GetUser() != "" {
			fmt.Printf("  user: %s\n", table.Plain(ev.GetUser()))
		}
	}
	return nil
}

// otherSide describes the second client of an event: the one that was fenced, or the one that now holds the transactional id. It
// returns "" if that client is unknown, or if the event's text already names it.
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
