package admin

import (
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

func TestListingOfKcoordNamesProducersThatNeedIt(t *testing.T) {
	for _, withBroker := range []bool{false, true} {
		resp := &adminpb.ListTransactionsResponse{Transactions: []*adminpb.ListedTransaction{{TransactionalId: "waits", Owner: OwnerKcoord}}}
		notes := map[string]txn.MoveNotes{"waits": {WaitsFor: ownership.Broker, Problem: "denied"}, "idle": {NeedsKcoord: true}, "gone": {}}
		want := 2
		if withBroker {
			resp.BrokerTransactions, want = []*adminpb.ListedTransaction{{TransactionalId: "idle", Owner: OwnerBroker}}, 1
		}
		addMoveNotes(&adminpb.ListTransactionsRequest{Broker: withBroker}, nil, notes, resp)
		all := append(resp.BrokerTransactions, resp.Transactions...)
		if len(resp.Transactions) != want || len(all) != 2 || !all[0].NeedsKcoord || all[1].WaitingFor != OwnerBroker || all[1].MoveProblem != "denied" {
			t.Errorf("with the broker's ids: %t: %v", withBroker, resp)
		}
	}
}
