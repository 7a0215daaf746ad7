package owners

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
)

var internalTopics = [...]string{entity.Group: "__consumer_offsets", entity.Txn: "__transaction_state"}

// list returns the names that brokers without the internal topic list. Kafka has none then, so errors do not count. Other
// implementations of its protocol keep their names elsewhere.
func list(ctx context.Context, s cluster.Sender, kind entity.Kind, live []int32) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	listed := map[string]bool{}
	for _, node := range live {
		asking.Go(func() {
			var req kmsg.Request = kmsg.NewPtrListGroupsRequest()
			if kind == entity.Txn {
				req = kmsg.NewPtrListTransactionsRequest()
			}
			resp, _ := s.Send(ctx, node, req)
			mu.Lock()
			defer mu.Unlock()
			switch resp := resp.(type) {
			case *kmsg.ListGroupsResponse:
				for _, g := range resp.Groups {
					listed[g.Group] = true
				}
			case *kmsg.ListTransactionsResponse:
				for _, t := range resp.TransactionStates {
					listed[t.TransactionalID] = true
				}
			}
		})
	}
	asking.Wait()
	return listed
}
