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
	// maxTopics is the number of topics whose readers a view names.
	maxTopics = 1000
	// waitingAge is the age of a transaction from which the view names these readers.
	waitingAge = time.Second
)

// transactionsView shows the open transactions and the latest fences, of all transactional ids or of one.
type transactionsView struct {
	*view
	One        *adminpb.DescribedTransaction // the chosen id, or nil
	Unknown    string                        // why the chosen id was not found
	Total      int32                         // of open transactions
	Open       paged[*transaction]
	Events     paged[*adminpb.TransactionEvent] // the latest first
	HistoryOff bool
}

// transaction is an open transaction.
type transaction struct {
	*adminpb.DescribedTransaction
	Used           int64    // the percentage of its timeout that has passed
	Waiting        []string // groups that lag in its topics
	HasMoreWaiting bool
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
	var rows []*transaction
	for _, d := range open {
		used := (v.Now.UnixMilli() - d.GetStartedMs()) * 100 / max(d.GetTimeoutMs(), 1)
		rows = append(rows, &transaction{DescribedTransaction: d, Used: min(max(used, 0), 100)})
	}
	t.Open, t.Events = pageOf(v, "open", rows, rowsPerPage), pageOf(v, "events", events, rowsPerPage)
	t.Open.Total = int(t.Total)
	t.addWaiting(ctx)
	return t
}

// addWaiting finds the groups that lag in the topics of the visible transactions.
func (t *transactionsView) addWaiting(ctx context.Context) {
	req := &adminpb.SurveyGroupsRequest{Limit: 1}
	for _, x := range t.Open.Items {
		for _, p := range x.GetPartitions() {
			if t.Now.Sub(time.UnixMilli(x.GetStartedMs())) >= waitingAge && len(req.Topics) < maxTopics && !slices.Contains(req.Topics, p.GetTopic()) {
				req.Topics = append(req.Topics, p.GetTopic())
			}
		}
	}
	if len(req.Topics) == 0 {
		return
	}
	var survey *adminpb.SurveyGroupsResponse
	fetchOrDefer(ctx, t.view, "the groups that lag", &survey, t.api.SurveyGroups, req)
	t.calls.Wait()
	for _, x := range t.Open.Items {
		for _, p := range x.GetPartitions() {
			readers := survey.GetReaders()[p.GetTopic()]
			for _, f := range readers.GetWorst() {
				x.Waiting = append(x.Waiting, f.GetGroup().GetGroup())
			}
			x.HasMoreWaiting = x.HasMoreWaiting || int(readers.GetCount()) > len(readers.GetWorst())
		}
		x.Waiting = slices.Compact(slices.Sorted(slices.Values(x.Waiting)))
	}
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
