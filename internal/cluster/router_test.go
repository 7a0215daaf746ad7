package cluster_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
)

// routing is a router in a world. It counts the requests.
type routing struct {
	*cluster.Router
	w                    *world
	finds, topicRequests atomic.Int64
	// If placeName is set, it answers FindCoordinator. The topic then has a second partition, which broker 2 leads.
	placeName func(id string) int32
}

func newRouting(w *world) *routing {
	r := &routing{w: w}
	r.Router = cluster.NewRouter(cluster.New(r), entity.Group)
	return r
}

func (r *routing) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	resp, err := r.w.Send(ctx, node, req)
	switch resp := resp.(type) {
	case *kmsg.FindCoordinatorResponse:
		r.finds.Add(1)
		if r.placeName != nil {
			resp.NodeID = r.placeName(req.(*kmsg.FindCoordinatorRequest).CoordinatorKey)
		}
	case *kmsg.MetadataResponse:
		for i, t := range resp.Topics {
			r.topicRequests.Add(1)
			if r.placeName != nil { // Kafka does not sort the partitions
				resp.Topics[i].Partitions = []kmsg.MetadataResponseTopicPartition{{Partition: 1, Leader: 2}, t.Partitions[0]}
			}
		}
	}
	return resp, err
}

const byHash, byRequest = false, true

// expect locates enough names for the router to trust the hash afterwards.
func (r *routing) expect(coordinator func(id string) int32, sendsFind bool) {
	r.w.t.Helper()
	ids := make([]string, 500)
	for i := range ids {
		ids[i] = fmt.Sprint("group-", i)
	}
	found, err := r.Locate(r.w.t.Context(), ids)
	for i, id := range ids {
		got := int32(failed)
		if err == nil {
			got = found[i].NodeID
		}
		if got != coordinator(id) {
			r.w.t.Fatalf("%s is at broker %d, want %d (%v)", id, got, coordinator(id), err)
		}
	}
	if finds := r.finds.Swap(0); (finds > 0) != sendsFind {
		r.w.t.Errorf("got %d FindCoordinator requests, want some: %t", finds, sendsFind)
	}
}

func allAt(node int32) func(string) int32 { return func(string) int32 { return node } }

func TestRouterHashesOnlyLikeTheBrokers(t *testing.T) {
	inWorld(t, "Kafka", 3, func(w *world) {
		r := newRouting(w)
		r.placeName = func(id string) int32 { return 1 + entity.Partition(id, 2) }
		r.expect(r.placeName, byRequest)
		r.expect(r.placeName, byHash)
		r.Distrust()
		r.expect(r.placeName, byRequest)
	})
	inWorld(t, "a partition was added", 3, func(w *world) {
		r := newRouting(w)
		r.expect(allAt(1), byRequest)
		r.placeName = allAt(1)
		r.expect(allAt(1), byRequest)
		r.expect(allAt(1), byRequest)
	})
	inWorld(t, "the topic is hidden", 1, func(w *world) {
		r := newRouting(w)
		w.brokers[1].topicErr = kerr.TopicAuthorizationFailed
		r.expect(allAt(1), byRequest)
		r.expect(allAt(1), byRequest)
		if refused := r.topicRequests.Load(); refused != 1 {
			w.t.Errorf("the broker has refused %d requests, want 1", refused)
		}
	})
}

func TestRouterAvoidsDeposedLeader(t *testing.T) {
	for _, n := range []int32{2, 3, 300} {
		inWorld(t, fmt.Sprint("that is asked first, among ", n), n, func(w *world) {
			r := newRouting(w)
			r.expect(allAt(1), byRequest)
			r.expect(allAt(1), byHash)
			w.depose(n, 1)
			r.expect(allAt(n), byRequest)
			w.any = []int32{n}
			r.expect(allAt(n), byRequest)
			r.expect(allAt(n), byHash)
		})
	}
	inWorld(t, "that is the only broker that kcoord reaches", 3, func(w *world) {
		r := newRouting(w)
		r.expect(allAt(1), byRequest)
		w.depose(2, 1)
		w.brokers[2].hangs, w.brokers[3].isDown = true, true
		r.expect(allAt(failed), byRequest)
	})
}
