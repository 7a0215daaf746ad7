package web

import (
	"context"
	"net/http"
	"regexp"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	pb "github.com/kcoord/kcoord/api/admin/adminpb"
)

// openTransactions answers ListOpenTransactions, with the broker's part only on request.
func openTransactions(all *pb.ListOpenTransactionsResponse) answer {
	return func(_ context.Context, req any) (proto.Message, error) {
		if req.(*pb.ListOpenTransactionsRequest).Broker {
			return all, nil
		}
		return &pb.ListOpenTransactionsResponse{Transactions: all.Transactions, Total: all.Total}, nil
	}
}

func TestTransactionsOfTheBroker(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["ListOpenTransactions"] = openTransactions(&pb.ListOpenTransactionsResponse{
			Total: 1, Transactions: []*pb.DescribedTransaction{{TransactionalId: "young", State: "Ongoing", StartedMs: new(ago(time.Second))}},
			BrokerTotal: 1, BrokerTransactions: []*pb.DescribedTransaction{{
				TransactionalId: "old", State: "Ongoing", StartedMs: new(ago(time.Hour)), AtBroker: true, Exists: true, ProducerId: 42,
				Partitions: []*pb.TopicPartitions{{Topic: "orders", Partitions: []int32{3}}},
			}},
		})
		h.answers["SurveyGroups"] = with(&pb.SurveyGroupsResponse{Readers: map[string]*pb.GroupFindings{"orders": attention(1, &pb.ListedGroup{Group: "ledger"})}})
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{Group: "ledger", Blocking: []*pb.BlockingTransaction{{TransactionalId: "old", ProducerId: 42}}})
		r := h.get("/transactions")
		r.expect(200, "Open transactions 2", "old at the broker Ongoing 1 h", "in orders 3 Blocks these groups if they use read_committed: ledger", "txns abort young", "!txns abort old")
		if !regexp.MustCompile(`old at .* young`).MatchString(r.text()) {
			h.t.Errorf("the oldest transaction is not the first: %s", r.text())
		}
		h.answers["ExplainTransaction"] = failure(codes.NotFound, "no such id")
		h.get("/transactions?id=old").expect(200, "State Ongoing Producer id 42", "ledger", "!No such id")
		h.get("/transactions?id=other").expect(http.StatusNotFound, "No such id")

		h.answers["ListOpenTransactions"] = openTransactions(&pb.ListOpenTransactionsResponse{BrokerUnknown: "it is too old"})
		for _, path := range []string{"/transactions", "/transactions?id=old"} {
			h.get(path).expect(200, "Transactions of the broker may be missing: it is too old.", "!No transaction is open")
		}
		h.get("/").expect(200, "Open transactions –")
	})
}

func TestTransactionsNameWaitingGroups(t *testing.T) {
	inBubble(t, func(h *harness) {
		open := func(id string, topics ...string) *pb.DescribedTransaction {
			x := &pb.DescribedTransaction{TransactionalId: id, State: "Ongoing", StartedMs: new(ago(time.Minute))}
			for _, topic := range topics {
				x.Partitions = append(x.Partitions, &pb.TopicPartitions{Topic: topic, Partitions: []int32{0}})
			}
			return x
		}
		h.answers["ListOpenTransactions"] = with(&pb.ListOpenTransactionsResponse{Total: 2, Transactions: []*pb.DescribedTransaction{open("x", "a", "bb"), open("y", "ccc")}})
		h.answers["SurveyGroups"] = func(_ context.Context, req any) (proto.Message, error) {
			readers := map[string]*pb.GroupFindings{}
			for _, topic := range req.(*pb.SurveyGroupsRequest).Topics {
				readers[topic] = &pb.GroupFindings{Count: int32(len(topic)), Worst: []*pb.GroupFinding{{Group: &pb.ListedGroup{Group: "all"}}, {Group: &pb.ListedGroup{Group: "only-" + topic}}}}
			}
			return &pb.SurveyGroupsResponse{Readers: readers}, nil
		}
		x, y := &pb.BlockingTransaction{TransactionalId: "x"}, &pb.BlockingTransaction{TransactionalId: "y"}
		h.answers["DescribeGroups"] = with(&pb.DescribeGroupsResponse{Groups: []*pb.DescribedGroup{
			{Group: "all", Blocking: []*pb.BlockingTransaction{x, y}}, {Group: "only-a", Blocking: []*pb.BlockingTransaction{x}},
			{Group: "only-bb"}, // it lags, but has read past the transaction
			{Group: "only-ccc", Blocking: []*pb.BlockingTransaction{y}},
		}})
		h.get("/transactions").expect(200, "read_committed: all, only-a Abort", "read_committed: all, only-ccc and perhaps others Abort")
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{Group: "all", BlockingUnknown: "no leader"})
		h.get("/transactions").expect(200, "bb 0 kcoord has not checked all groups", "!these groups")
	})
}

func TestTransactionsInDoubt(t *testing.T) {
	inBubble(t, func(h *harness) {
		doubt := func(id string, producer int64) *pb.AbortPlan {
			return &pb.AbortPlan{TransactionalId: id, ProducerId: producer, State: "InDoubt", Partitions: []*pb.TopicPartitions{{Topic: "orders", Partitions: []int32{3}}}}
		}
		doubts := []*pb.AbortPlan{doubt("pay", 7), doubt("", 8)}
		h.answers["ListInDoubt"] = with(&pb.ListInDoubtResponse{Transactions: doubts})
		h.answers["ListOpenTransactions"] = with(&pb.ListOpenTransactionsResponse{InDoubt: doubts})
		h.answers["ExplainTransaction"] = with(&pb.ExplainTransactionResponse{Transaction: &pb.DescribedTransaction{Exists: true, State: "InDoubt", InDoubt: doubts[:1]}})
		h.answers["SurveyGroups"] = with(&pb.SurveyGroupsResponse{Readers: map[string]*pb.GroupFindings{"orders": attention(1, &pb.ListedGroup{Group: "ledger"})}})
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{
			Group: "ledger", Blocking: []*pb.BlockingTransaction{{TransactionalId: "pay", ProducerId: 7, InDoubt: true}},
		})
		for _, path := range []string{"/transactions", "/transactions?id=pay"} {
			h.get(path).expect(200, "pay producer id 7 InDoubt Blocks reads with read_committed in orders 3 Blocks these groups if they use read_committed: ledger",
				"kcoord txns commit --producer-id 7", "kcoord txns abort --producer-id 7", "!No transaction is open")
		}
		h.get("/transactions").expect(200, "unknown producer id 8 InDoubt Blocks reads with read_committed in orders 3 Commit it")
		h.get("/").expect(200, "Open transactions 2 ")
		h.get("/group?id=ledger").expect(200, "the transaction of producer 7, which is in doubt.")

		h.answers["ListInDoubt"] = with(&pb.ListInDoubtResponse{Incomplete: "orders-3 has not answered"})
		h.get("/transactions").expect(200, "Transactions in doubt may be missing: orders-3 has not answered.", "!No transaction is open")
	})
}

func TestRefusedAndExemptGroups(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["ListMemberChecks"] = func(_ context.Context, req any) (proto.Message, error) {
			checks := []*pb.MemberCheck{
				{Group: "audit", Outcome: "exempt", Exempt: true},
				{Group: "batch", Outcome: "broker"},
				{Group: "billing", Outcome: "refused", Refusals: 3, NextStep: "Stop it.\nCure it."},
			}
			if req.(*pb.ListMemberChecksRequest).OnlyWithRefusals {
				checks = checks[2:]
			}
			return &pb.ListMemberChecksResponse{Checks: checks}, nil
		}
		h.get("/").expect(200, "Refused groups 1 ")
		r := h.get("/transactions")
		if !regexp.MustCompile(`billing refused 3 refusals .* Stop it. Cure it. batch broker, refused if taken .* audit exempt `).MatchString(r.text()) {
			h.t.Errorf("want the most urgent group first: %s", r.text())
		}

		h.answers["ListMemberChecks"] = with(&pb.ListMemberChecksResponse{Incomplete: "too many"})
		h.get("/").expect(200, "Refused groups – ")
		h.get("/transactions").expect(200, "The list is incomplete: too many.")

		h.answers["ListMemberChecks"] = failure(codes.FailedPrecondition, "a watch sees no requests")
		h.get("/transactions").expect(200, "Cannot show refused groups", "!knows no group")
		h.watchesOnly = true
		h.get("/").expect(200, "!Refused", "!Cannot show")
		h.get("/transactions").expect(200, "!Refused", "!Cannot show")
	})
}

func TestFencesLeaveOutRestarts(t *testing.T) {
	h := newHarness(t, onLoopback)
	h.answers["ListFences"] = func(_ context.Context, req any) (proto.Message, error) {
		if req.(*pb.ListFencesRequest).WithoutRestarts {
			return &pb.ListFencesResponse{}, nil
		}
		return &pb.ListFencesResponse{Events: []*pb.TransactionEvent{{Rule: "init", TransactionalId: "pay"}}}, nil
	}
	h.get("/transactions?wait").expect(200, "No producer was fenced or refused, apart from restarts.")
	h.get("/transactions?wait&restarts=true").expect(200, "pay init")
}

func TestOnlyARefusalIsCalledOne(t *testing.T) {
	for rule, want := range map[string]string{
		"retired":      "kcoord fenced pay at 10.0.0.1.",
		"admin-retire": "A client fenced pay at 10.0.0.1.",
		"rotated":      "",
		"refused":      "A client was refused. The id belongs to pay at 10.0.0.1.",
	} {
		if got := fenceHeadline(&pb.TransactionEvent{Rule: rule, OtherClientId: "pay", OtherClientHost: "10.0.0.1"}); got != want {
			t.Errorf("%s: %q, want %q", rule, got, want)
		}
	}
}
