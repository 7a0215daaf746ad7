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
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{Group: "ledger", Blocking: []*pb.BlockingTransaction{{TransactionalId: "old"}}})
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
