package owners

import (
	"context"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// listTimeout is the timeout for asking all brokers for their lists. It is short, because a client is waiting.
const listTimeout = 500 * time.Millisecond

// list asks all brokers for their groups or transactional ids. It is used if the cluster lacks the internal topic. Kafka then has
// no such groups or ids, so list ignores errors. But other implementations of the protocol store them outside that topic.
func list(ctx context.Context, s cluster.Sender, kind entity.Kind, live []int32) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	listed := map[string]bool{}
	for _, node := range live {
		asking.Go(func() {
			resp, _ := s.Send(ctx, node, cluster.ListRequest(kind))
			mu.Lock()
			defer mu.Unlock()
			for _, id := range cluster.ListedIDs(resp) {
				listed[id] = true
			}
		})
	}
	asking.Wait()
	return listed
}
