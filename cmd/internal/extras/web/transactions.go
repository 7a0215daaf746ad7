package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

const (
	maxTransactions = 1000
	// maxTopics limits the number of topics for which a view looks up the groups that read them.
	maxTopics = 1000
	// waitingAge is how old a transaction must be before the view lists the groups that read its topics.
	waitingAge = time.Second
	// maxReaders limits the groups that a view describes to find out whether a transaction blocks them.
	maxReaders = 25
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
	Events        paged[*adminpb.TransactionEvent] // the latest first
	HistoryOff    bool

	MemberChecks *adminpb.ListMemberChecksResponse // nil if the view shows a single id, and in watch-only mode
	Checks       paged[*adminpb.MemberCheck]       // groups with refused commits come first
}

// transaction is an open transaction.
type transaction struct {
	*adminpb.DescribedTransaction
	Used         int64    // the percentage of its timeout that has passed
	Waiting      []string // the groups that this transaction blocks, if they read with read_committed
	HasUnchecked bool     // some groups were not checked, so Waiting may be incomplete
}

func loadTransactions(ctx context.Context, v *view) any {
	v.Title = "Transactions"
	t := &transactionsView{view: v}
	var (
		open   []*adminpb.DescribedTransaction
		events []*adminpb.TransactionEvent
	)
	if id := v.typed("q"); id != "" { // q comes from the search field and is trimmed; links use the parameter id, which is not
		v.query.Set("id", id)
	}
	if id := v.Param("id"); id != "" {
		v.Title = "Transactional id " + short(id)
		open, events = t.loadOne(ctx, id)
	} else {
		var (
			listed *adminpb.ListOpenTransactionsResponse
			fences *adminpb.ListFencesResponse
		)
		fetch(ctx, v, "open transactions", &listed, v.api.ListOpenTransactions, &adminpb.ListOpenTransactionsRequest{
			Limit: int32(min(v.pageNumber("open")*rowsPerPage+1, maxTransactions)), Broker: true,
		})
		fetch(ctx, v, "fences", &fences, v.api.ListFences, &adminpb.ListFencesRequest{WithoutRestarts: v.Param("restarts") == ""})
		fetchMemberChecks(ctx, v, &t.MemberChecks, &adminpb.ListMemberChecksRequest{})
		v.calls.Wait()
		checks := slices.Concat(t.MemberChecks.GetChecks(), t.MemberChecks.GetStaleMembers())
		slices.SortStableFunc(checks, func(a, b *adminpb.MemberCheck) int { return cmp.Compare(checkRank(a), checkRank(b)) })
		t.Checks = pageOf(v, "checks", checks, rowsPerPage)
		open, t.Total, t.BrokerUnknown = oldestFirst(listed), listed.GetTotal()+listed.GetBrokerTotal(), listed.GetBrokerUnknown()
		events, t.HistoryOff = fences.GetEvents(), fences.GetHistoryOff()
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

// addWaiting finds the groups that are blocked by the transactions on the page. Lag in a transaction's topic does not prove that
// a group is blocked: the group may lag in another partition, or read with read_uncommitted.
func (t *transactionsView) addWaiting(ctx context.Context) {
	var topics []string
	for _, x := range t.Open.Items {
		for _, p := range x.GetPartitions() {
			if t.Now.Sub(time.UnixMilli(x.GetStartedMs())) >= waitingAge && len(topics) < maxTopics && !slices.Contains(topics, p.GetTopic()) {
				topics = append(topics, p.GetTopic())
			}
		}
	}
	if len(topics) == 0 {
		return
	}
	var survey *adminpb.SurveyGroupsResponse
	fetch(ctx, t.view, "the groups that wait", &survey, t.api.SurveyGroups, &adminpb.SurveyGroupsRequest{Limit: 1, Topics: topics})
	t.calls.Wait()
	blocking := t.loadBlocking(ctx, topics, survey.GetReaders())
	for _, x := range t.Open.Items {
		for _, p := range x.GetPartitions() {
			readers, checked := survey.GetReaders()[p.GetTopic()], 0
			for _, f := range readers.GetWorst() {
				id := f.GetGroup().GetGroup()
				blockers, isKnown := blocking[id]
				if isKnown {
					checked++
				}
				if slices.ContainsFunc(blockers, x.is) {
					x.Waiting = append(x.Waiting, id)
				}
			}
			x.HasUnchecked = x.HasUnchecked || checked < int(readers.GetCount()) || survey.GetLagPending() || survey.GetBrokerPending() ||
				survey.GetBrokerUnknown()+survey.GetEndsUnknown()+survey.GetOffsetsUnknown() != ""
		}
		x.Waiting = slices.Compact(slices.Sorted(slices.Values(x.Waiting)))
	}
}

// loadBlocking returns, for each group that reads one of the topics, the transactions that block it. A group is missing from the
// result if kcoord cannot tell whether it is blocked.
func (t *transactionsView) loadBlocking(ctx context.Context, topics []string, readers map[string]*adminpb.GroupFindings) map[string][]*adminpb.BlockingTransaction {
	req := &adminpb.DescribeGroupsRequest{Broker: true, Offsets: true}
	for _, topic := range topics {
		for _, f := range readers[topic].GetWorst() {
			if id := f.GetGroup().GetGroup(); len(req.Groups) < maxReaders && !slices.Contains(req.Groups, id) {
				req.Groups = append(req.Groups, id)
			}
		}
	}
	if len(req.Groups) == 0 {
		return nil
	}
	var described *adminpb.DescribeGroupsResponse
	fetch(ctx, t.view, "the groups that wait", &described, t.api.DescribeGroups, req)
	t.calls.Wait()
	blocking := map[string][]*adminpb.BlockingTransaction{}
	for _, g := range described.GetGroups() {
		isComplete := g.GetErrorCode() == 0 && g.GetBlockingUnknown()+g.GetEndsUnknown() == ""
		if len(g.GetBlocking()) > 0 || isComplete {
			blocking[g.GetGroup()] = g.GetBlocking()
		}
	}
	return blocking
}

func (x *transaction) is(b *adminpb.BlockingTransaction) bool {
	return b.GetTransactionalId() == x.GetTransactionalId()
}

// fenceHeadline says who fenced or replaced whom in an event. It returns "" if the event names only one client.
func fenceHeadline(e *adminpb.TransactionEvent) string {
	who := client(e.GetPrincipal(), cmp.Or(e.GetUser(), e.GetClientId()), e.GetClientHost())
	other := client(e.GetOtherPrincipal(), e.GetOtherClientId(), e.GetOtherClientHost())
	switch rule := e.GetRule(); {
	case e.Successor != nil:
		return memberName(e.GetSuccessor()) + " has replaced " + cmp.Or(who, "a client") + "."
	case other == "":
		return ""
	case rule == "init" || rule == "init-aborts" || rule == "admin" || rule == "admin-commit":
		return cmp.Or(who, "A client") + " fenced " + other + "."
	case rule == "timeout":
		return "kcoord fenced " + other + "."
	}
	return cmp.Or(who, "A client") + " was refused. The id belongs to " + other + "."
}
