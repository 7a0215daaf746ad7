package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

// slowBroker lets calls overlap, and counts the requests.
type slowBroker struct {
	*clustertest.Broker
	mu       sync.Mutex
	requests int
	refuses  func(kmsg.Request) bool // may be nil
}

func (b *slowBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	defer time.Sleep(10 * time.Millisecond)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests++
	if b.refuses != nil && b.refuses(req) {
		return nil, kerr.InvalidRequest
	}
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

// Each caller changes its group while earlier reads are in flight. The broker fails each request that names the group 7.
func TestSharedReadsAreFreshAndFailAlone(t *testing.T) {
	for _, release := range []clustertest.Release{clustertest.Kafka4, clustertest.Kafka28} {
		synctest.Test(t, func(t *testing.T) {
			b := &slowBroker{Broker: clustertest.New(), refuses: func(req kmsg.Request) bool {
				fetch, is := req.(*kmsg.OffsetFetchRequest)
				return is && slices.ContainsFunc(fetch.Groups, func(g kmsg.OffsetFetchRequestGroup) bool { return g.Group == "7" })
			}}
			b.Release, b.Topics["t"] = release, clustertest.Topic{Partitions: 1}
			own := cluster.New(b)
			var calls sync.WaitGroup
			for i := range int64(50) {
				calls.Go(func() {
					time.Sleep(time.Duration(i) * time.Millisecond)
					if err := cluster.CommitOffsets(t.Context(), own, fmt.Sprint(i), []cluster.Offset{{Topic: "t", Offset: i}}, nil); err != nil {
						t.Error(err)
					}
					got, err := cluster.FetchGroup(t.Context(), cluster.Broker(own.Shared(), clustertest.NodeID), fmt.Sprint(i), cluster.IgnorePending)
					if isRight := err == nil && len(got) == 1 && got[0].Offset == i; isRight == (i == 7) {
						t.Errorf("release %d, group %d: %+v, %v", release, i, got, err)
					}
				})
			}
			calls.Wait()
		})
	}
}

// heldBroker reads the offsets for the first OffsetFetch at once, but holds back the response until release is closed.
type heldBroker struct {
	*clustertest.Broker
	mu         sync.Mutex
	hasFetched atomic.Bool
	release    chan struct{}
}

func (b *heldBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	b.mu.Lock()
	resp, err := b.Broker.Send(ctx, node, req)
	b.mu.Unlock()
	if req.Key() == kmsg.OffsetFetch.Int16() && !b.hasFetched.Swap(true) {
		<-b.release
	}
	return resp, err
}

func TestSharedReadJoinsNoEarlierReadOfItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &heldBroker{Broker: clustertest.New(), release: make(chan struct{})}
		b.Topics["t"] = clustertest.Topic{Partitions: 1}
		own := cluster.New(b)
		var calls sync.WaitGroup
		for offset := range int64(2) {
			if err := cluster.CommitOffsets(t.Context(), own, "g", []cluster.Offset{{Topic: "t", Offset: offset}}, nil); err != nil {
				t.Error(err)
			}
			calls.Go(func() {
				got, err := cluster.FetchGroup(t.Context(), cluster.Broker(own.Shared(), clustertest.NodeID), "g", cluster.IgnorePending)
				if err != nil || len(got) != 1 || got[0].Offset != offset {
					t.Errorf("the read after the commit of offset %d got %+v, %v", offset, got, err)
				}
			})
			synctest.Wait()
		}
		close(b.release)
		calls.Wait()
	})
}
