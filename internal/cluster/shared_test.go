package cluster_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

// slowBroker lets calls overlap, and counts the requests.
type slowBroker struct {
	*clustertest.Broker
	mu       sync.Mutex
	requests int
}

func (b *slowBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	time.Sleep(time.Millisecond)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests++
	return b.Broker.Send(ctx, node, req)
}

func TestSharedCallsGetTheirOwnAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups = 100
		b := &slowBroker{Broker: clustertest.New()}
		b.Topics["t"] = clustertest.Topic{Partitions: 1}
		shared := cluster.New(b).Shared()
		for i := range int64(groups) {
			if err := cluster.CommitOffsets(t.Context(), shared, fmt.Sprint(i), []cluster.Offset{{Topic: "t", Offset: i}}, nil); err != nil {
				t.Fatal(err)
			}
		}
		b.requests = 0
		var calls sync.WaitGroup
		for i := range int64(groups) {
			calls.Go(func() {
				if g, err := cluster.FindGroup(t.Context(), shared, fmt.Sprint(i)); err != nil || len(g.Offsets) != 1 || g.Offsets[0].Offset != i {
					t.Errorf("group %d: %+v, %v", i, g, err)
				}
			})
		}
		calls.Wait()
		if b.requests > groups {
			t.Errorf("%d requests for %d groups", b.requests, groups)
		}
	})
}
