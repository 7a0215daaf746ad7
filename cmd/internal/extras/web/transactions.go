package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

const (
	maxTransactions = 1000
	// waitingAge is how old a transaction must be before the view lists the groups that read its topics.
	waitingAge = time.Second
)

// transactionsView shows the open transactions, the groups with refused commits, and the latest events in which a producer was
// fenced. It covers either all transactional ids or a single one.
type transactionsView struct {
	*view
	One           *adminpb.DescribedTransaction // the transactional id that the visitor has chosen, or nil
	Unknown       string                        // why the chosen id was not found
	Total         int32                         // the number of open transactions
	BrokerUnknown string                        // why transactions of the broker may be missing
	Open          paged[*transaction]
	InDoubt       paged[*adminpb.AbortPlan]
	DoubtsUnknown string                           // why transactions in doubt may be missing
	Readers       *cli.Readers                     // nil if unknown
	Events        paged[*adminpb.TransactionEvent] // the latest first
	HistoryOff    bool

	MemberChecks *adminpb.ListMemberChecksResponse // nil if the view shows a single id, and in watch-only mode
	Checks       paged[*adminpb.MemberCheck]       // groups with refused commits come first
}

// transaction is an open transaction.
type transaction struct {
	*adminpb.DescribedTransaction
	Used int64 // the percentage of its timeout that has passed
}

func loadTransactions(ctx context.Context, v *view) any {
	v.Title = "Transactions"
	t := &transactionsView{view: v}
	var (
		open   []*adminpb.DescribedTransaction
		events []*adminpb.TransactionEvent
		doubts []*adminpb.AbortPlan
	)
	if id := v.typed("q"); id != "" { // q comes from the search field and is trimmed; links use the parameter id, which is not
		v.query.Set("id", id)
	}
	if id := v.Param("id"); id != "" {
		v.Title = "Transactional id " + short(id)
		open, events = t.loadOne(ctx, id)
		doubts = t.One.GetInDoubt()
	} else {
		var (
			listed  *adminpb.ListOpenTransactionsResponse
			fences  *adminpb.ListFencesResponse
			inDoubt *adminpb.ListInDoubtResponse
		)
		fetch(ctx, v, "open transactions", &listed, v.api.ListOpenTransactions, &adminpb.ListOpenTransactionsRequest{
			Limit: int32(min(v.pageNumber("open")*rowsPerPage+1, maxTransactions)), Broker: true,
		})
		fetch(ctx, v, "fences", &fences, v.api.ListFences, &adminpb.ListFencesRequest{WithoutRestarts: v.Param("restarts") == ""})
		if !v.Node.GetWatchesOnly() {
			fetch(ctx, v, "transactions in doubt", &inDoubt, v.api.ListInDoubt, &adminpb.ListInDoubtRequest{})
		}
		fetchMemberChecks(ctx, v, &t.MemberChecks, &adminpb.ListMemberChecksRequest{})
		v.calls.Wait()
		checks := slices.Concat(t.MemberChecks.GetChecks(), t.MemberChecks.GetStaleMembers())
		slices.SortStableFunc(checks, func(a, b *adminpb.MemberCheck) int { return cmp.Compare(checkRank(a), checkRank(b)) })
		t.Checks = pageOf(v, "checks", checks, rowsPerPage)
		open, t.Total, t.BrokerUnknown = oldestFirst(listed), listed.GetTotal()+listed.GetBrokerTotal(), listed.GetBrokerUnknown()
		events, t.HistoryOff = fences.GetEvents(), fences.GetHistoryOff()
		doubts, t.DoubtsUnknown = inDoubt.GetTransactions(), inDoubt.GetIncomplete()
	}
	var rows []*transaction
	for _, d := range open {
		used := (v.Now.UnixMilli() - d.GetStartedMs()) * 100 / max(d.GetTimeoutMs(), 1)
		rows = append(rows, &transaction{DescribedTransaction: d, Used: min(max(used, 0), 100)})
	}
	t.Open, t.Events = pageOf(v, "open", rows, rowsPerPage), pageOf(v, "events", events, rowsPerPage)
	t.Open.Total, t.InDoubt = int(t.Total), pageOf(v, "doubts", doubts, rowsPerPage)
	t.findReaders(ctx)
	return t
}

// loadOne returns the open transaction of an id, if it has one, and its events.
func (t *transactionsView) loadOne(ctx context.Context, id string) (open []*adminpb.DescribedTransaction, events []*adminpb.TransactionEvent) {
	var resp *adminpb.ExplainTransactionResponse
	fetch(ctx, t.view, "the transactional id", &resp, accept(codes.NotFound, &t.Unknown, t.api.ExplainTransaction), &adminpb.ExplainTransactionRequest{TransactionalId: id})
	t.calls.Wait()
	t.One, t.HistoryOff, events = resp.GetTransaction(), resp.GetHistoryOff(), resp.GetEvents()
	slices.Reverse(events)
	if t.Unknown != "" || t.One.GetAtBroker() { // kcoord can describe a transactional id that the broker owns only while the id has an open transaction
		var listed *adminpb.ListOpenTransactionsResponse
		fetch(ctx, t.view, "open transactions", &listed, t.api.ListOpenTransactions, &adminpb.ListOpenTransactionsRequest{Limit: maxTransactions, Broker: true})
		t.calls.Wait()
		atBroker := listed.GetBrokerTransactions()
		if i := slices.IndexFunc(atBroker, func(d *adminpb.DescribedTransaction) bool { return d.GetTransactionalId() == id }); i >= 0 {
			t.One, t.Unknown = atBroker[i], ""
		} else {
			t.BrokerUnknown = listed.GetBrokerUnknown()
			if int(listed.GetBrokerTotal()) > len(atBroker) {
				t.BrokerUnknown = "the page reads only the oldest " + number(maxTransactions)
			}
		}
	}
	if t.Unknown != "" && t.IsComplete() && t.BrokerUnknown == "" {
		t.status = http.StatusNotFound
	}
	if slices.Contains([]string{"Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"}, t.One.GetState()) {
		open, t.Total = append(open, t.One), 1
	}
	return open, events
}

// oldestFirst returns the open transactions of kcoord and of the broker.
func oldestFirst(listed *adminpb.ListOpenTransactionsResponse) []*adminpb.DescribedTransaction {
	all := slices.Concat(listed.GetTransactions(), listed.GetBrokerTransactions())
	slices.SortStableFunc(all, func(a, b *adminpb.DescribedTransaction) int { return cmp.Compare(openSince(a), openSince(b)) })
	return all
}

func openSince(t *adminpb.DescribedTransaction) int64 {
	return cmp.Or(t.GetStartedMs(), t.GetUpdatedMs())
}

// findReaders looks up the groups that read the topics of the transactions on the page.
func (t *transactionsView) findReaders(ctx context.Context) {
	var txns []cli.Transaction
	for _, x := range t.InDoubt.Items {
		txns = append(txns, x)
	}
	for _, x := range t.Open.Items {
		if t.Now.Sub(time.UnixMilli(x.GetStartedMs())) >= waitingAge {
			txns = append(txns, x)
		}
	}
	find := func(ctx context.Context, txns *[]cli.Transaction, _ ...grpc.CallOption) (*cli.Readers, error) {
		return cli.FindReaders(ctx, t.api, *txns)
	}
	fetch(ctx, t.view, "the groups that wait", &t.Readers, find, &txns)
	t.calls.Wait()
}

// fenceHeadline says who fenced or replaced whom in an event. It returns "" if the event is not about two clients.
func fenceHeadline(e *adminpb.TransactionEvent) string {
	who := client(e.GetPrincipal(), cmp.Or(e.GetUser(), e.GetClientId()), e.GetClientHost())
	other := client(e.GetOtherPrincipal(), e.GetOtherClientId(), e.GetOtherClientHost())
	switch rule := e.GetRule(); {
	case e.Successor != nil:
		return memberName(e.GetSuccessor()) + " has replaced " + cmp.Or(who, "a client") + "."
	case other == "":
		return ""
	case rule == "init" || rule == "init-aborts" || rule == "admin" || rule == "admin-commit" || rule == "admin-retire":
		return cmp.Or(who, "A client") + " fenced " + other + "."
	case rule == "timeout" || rule == "retired":
		return "kcoord fenced " + other + "."
	case rule == "refused":
		return cmp.Or(who, "A client") + " was refused. The id belongs to " + other + "."
	}
	return ""
}
