package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

const (
	maxTransactions = 1000
	// maxWaitingGroups is the number of groups that are checked for transactions that block them. Each check asks the
	// broker, so only the groups with the highest lag get one.
	maxWaitingGroups = 20
	// waitingAge is the age of a transaction from which these groups are checked.
	waitingAge = time.Second
)

// transactionsView shows the open transactions and the latest fences, of all transactional ids or of one.
type transactionsView struct {
	*view
	One        *adminpb.DescribedTransaction // the chosen id, or nil
	Unknown    string                        // why the chosen id was not found
	Total      int32                         // of open transactions
	Open       paged[transaction]
	Events     paged[*adminpb.TransactionEvent] // the latest first
	HistoryOff bool
}

// transaction is an open transaction.
type transaction struct {
	*adminpb.DescribedTransaction
	Used    int64    // the percentage of its timeout that has passed
	Waiting []string // groups whose members wait for it if they use read_committed
}

func loadTransactions(ctx context.Context, v *view) any {
	v.Title = "Transactions"
	t := &transactionsView{view: v}
	var (
		open   []*adminpb.DescribedTransaction
		events []*adminpb.TransactionEvent
	)
	if id := v.Param("id"); id != "" {
		v.Title = "Transactional id " + short(id)
		resp, err := v.api.ExplainTransaction(ctx, &adminpb.ExplainTransactionRequest{TransactionalId: id})
		t.One, t.HistoryOff, events = resp.GetTransaction(), resp.GetHistoryOff(), resp.GetEvents()
		if status.Code(err) == codes.NotFound {
			t.Unknown, v.status = status.Convert(err).Message(), http.StatusNotFound
		} else if err != nil {
			v.fail("the transactional id", err)
		}
		slices.Reverse(events)
		if slices.Contains([]string{"Ongoing", "PrepareCommit", "PrepareAbort"}, t.One.GetState()) {
			open, t.Total = append(open, t.One), 1
		}
	} else {
		var (
			listed *adminpb.ListOpenTransactionsResponse
			fences *adminpb.ListFencesResponse
		)
		fetch(ctx, v, "open transactions", &listed, v.api.ListOpenTransactions, &adminpb.ListOpenTransactionsRequest{
			Limit: int32(min(v.pageNumber("open")*rowsPerPage+1, maxTransactions)),
		})
		fetch(ctx, v, "fences", &fences, v.api.ListFences, &adminpb.ListFencesRequest{})
		v.calls.Wait()
		open, t.Total, events, t.HistoryOff = listed.GetTransactions(), listed.GetTotal(), fences.GetEvents(), fences.GetHistoryOff()
	}
	var waiting map[string][]string
	if len(open) > 0 && v.Now.Sub(time.UnixMilli(open[0].GetStartedMs())) >= waitingAge {
		waiting = waitingGroups(ctx, v)
	}
	var rows []transaction
	for _, d := range open {
		used := (v.Now.UnixMilli() - d.GetStartedMs()) * 100 / max(d.GetTimeoutMs(), 1)
		rows = append(rows, transaction{d, min(max(used, 0), 100), waiting[d.GetTransactionalId()]})
	}
	t.Open, t.Events = pageOf(v, "open", rows, rowsPerPage), pageOf(v, "events", events, rowsPerPage)
	t.Open.Total = int(t.Total)
	return t
}

// waitingGroups returns some groups that wait for each transactional id. It gives up rather than delay the view.
func waitingGroups(ctx context.Context, v *view) map[string][]string {
	ctx, cancel := context.WithTimeout(ctx, v.timeout()/8)
	defer cancel()
	survey, _ := v.api.SurveyGroups(ctx, &adminpb.SurveyGroupsRequest{Sort: "lag", Limit: maxWaitingGroups})
	req := &adminpb.DescribeGroupsRequest{Offsets: true}
	for _, g := range survey.GetGroups() {
		if g.GetMembers() > 0 && (g.GetLag() > 0 || g.GetUncommittedPartitions() > 0) {
			req.Groups = append(req.Groups, g.GetGroup())
		}
	}
	described, _ := v.api.DescribeGroups(ctx, req)
	waiting := map[string][]string{}
	for _, g := range described.GetGroups() {
		for _, b := range g.GetBlocking() {
			waiting[b.GetTransactionalId()] = append(waiting[b.GetTransactionalId()], g.GetGroup())
		}
	}
	return waiting
}

// fenceHeadline names both sides of an event. It returns "" if the other side is unknown.
func fenceHeadline(e *adminpb.TransactionEvent) string {
	who := client(e.GetPrincipal(), cmp.Or(e.GetUser(), e.GetClientId()), e.GetClientHost())
	other := client(e.GetOtherPrincipal(), e.GetOtherClientId(), e.GetOtherClientHost())
	switch rule := e.GetRule(); {
	case other == "":
		return ""
	case rule == "init" || rule == "init-aborts" || rule == "admin":
		return cmp.Or(who, "A client") + " fenced " + other + "."
	case rule == "timeout":
		return "kcoord fenced " + other + "."
	}
	return cmp.Or(who, "A client") + " was refused. The id belongs to " + other + "."
}
