package admin

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/storage/memlog"
)

// txnBroker counts its requests. Each takes a millisecond of fake time, so concurrent lookups share the next one.
type txnBroker struct {
	mu       sync.Mutex
	broker   *clustertest.Broker
	requests int
	hidden   string // the account may not describe this id
}

func (b *txnBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	time.Sleep(time.Millisecond)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests++
	resp, err := b.broker.Send(ctx, node, req)
	if r, is := resp.(*kmsg.DescribeTransactionsResponse); is {
		for i, t := range r.TransactionStates {
			if t.TransactionalID == b.hidden {
				r.TransactionStates[i].ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
			}
		}
	}
	return resp, err
}

// begin lets the account lose its right on an id, and returns the number of requests so far.
func (b *txnBroker) begin(hidden string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hidden = hidden
	return b.requests
}

func TestDescribeManyTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 300
		b := &txnBroker{broker: clustertest.New()}
		for i := range each {
			b.broker.Txns[fmt.Sprint("broker", i)] = kmsg.DescribeTransactionsResponseTransactionState{State: "Empty"}
		}
		store := memlog.New(coordinator.Index)
		defer store.Close()
		node, err := coordinator.Open(coordinator.Options{
			Backend: store, Shards: 1, Group: group.Config{Retention: time.Hour, RetentionCheckInterval: time.Hour},
			TxnShards: 2, ProducerIDs: &producerIDs{}, Txn: txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Hour},
			Cluster: func() (cluster.Sender, func()) { return b, func() {} },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		w := &harness{reflectionClient: &reflectionClient{t: t}, node: node}
		var ids []string
		for i := range each {
			w.initTxn(fmt.Sprint("own", i))
			ids = append(ids, fmt.Sprint("own", i), fmt.Sprint("broker", i), fmt.Sprint("unknown", i))
		}
		describe := func(hidden string) (all []*adminpb.DescribedTransaction, requests int) {
			before := b.begin(hidden)
			service := &transactions{coordinator: node, inspector: inspect.Of(node)}
			resp, err := service.DescribeTransactions(t.Context(), &adminpb.DescribeTransactionsRequest{TransactionalIds: ids})
			if err != nil {
				t.Fatal(err)
			}
			return resp.GetTransactions(), b.begin("") - before
		}

		all, requests := describe("")
		if requests > len(ids)/10 {
			t.Errorf("%d requests for %d ids", requests, len(ids))
		}
		for i, d := range all {
			if d.GetExists() != (i%3 == 0) || d.GetAtBroker() != (i%3 == 1) || d.GetBypassUnknown() != "" {
				t.Fatalf("%s: %v", ids[i], d)
			}
		}

		all, _ = describe("own7")
		all = slices.DeleteFunc(all, func(d *adminpb.DescribedTransaction) bool { return d.GetBypassUnknown() == "" })
		if len(all) != 1 || all[0].GetTransactionalId() != "own7" {
			t.Errorf("the bypass of %d ids is unknown, want only that of own7", len(all))
		}
	})
}
