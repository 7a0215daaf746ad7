package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

// knowledge is a broker's view of its cluster. Each topic has one partition.
type knowledge struct {
	live          []int32
	leader, epoch int32
	replicas      []int32
	topicErr      *kerr.Error
}

// broker is a fake broker. Change it only between two calls.
type broker struct {
	knowledge
	rack          string
	isDown, hangs bool
	hasBug        bool
	delay         time.Duration
}

// world is a cluster. Its brokers have the ids from 1.
type world struct {
	*cluster.Client
	t       *testing.T
	brokers map[int32]*broker

	mu       sync.Mutex
	any      []int32 // the brokers that get the next requests for any broker; the last one stays
	requests int
}

// inWorld runs a test with n brokers. Broker 1 leads, and gets the requests for any broker.
func inWorld(t *testing.T, name string, n int32, test func(w *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, brokers: map[int32]*broker{}, any: []int32{1}}
			w.Client = cluster.New(w)
			var live []int32
			for id := range n {
				live = append(live, id+1)
			}
			for _, id := range live {
				w.brokers[id] = &broker{knowledge: knowledge{live: live, leader: 1, epoch: 4}}
			}
			test(w)
			time.Sleep(time.Minute) // overdue requests end
		})
	})
}

// depose elects a leader. The brokers that are cut off do not learn of it.
func (w *world) depose(leader int32, cutOff ...int32) {
	for id, b := range w.brokers {
		if !slices.Contains(cutOff, id) {
			b.leader, b.epoch = leader, b.epoch+1
			b.live = slices.DeleteFunc(slices.Clone(b.live), func(id int32) bool { return slices.Contains(cutOff, id) })
		}
	}
}

func (w *world) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	w.mu.Lock()
	w.requests++
	if node == cluster.AnyBroker {
		node, w.any = w.any[0], w.any[min(1, len(w.any)-1):]
	}
	w.mu.Unlock()
	b := w.brokers[node]
	if b.hasBug {
		panic("bug")
	}
	if b.hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	time.Sleep(b.delay)
	if b.isDown {
		return nil, errors.New("connection refused")
	}
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		return w.metadata(b, req), nil
	case *kmsg.FindCoordinatorRequest: // in version 0, as for Kafka 2.8
		return &kmsg.FindCoordinatorResponse{NodeID: b.leader}, nil
	case *kmsg.ListOffsetsRequest:
		p := kmsg.ListOffsetsResponseTopicPartition{Offset: int64(node)}
		if req.Topics[0].Partitions[0].CurrentLeaderEpoch > b.epoch {
			p.ErrorCode = kerr.UnknownLeaderEpoch.Code
		}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}}, nil
	}
	return &kmsg.ListGroupsResponse{ThrottleMillis: node}, nil // identifies the broker
}

func (w *world) metadata(b *broker, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := &kmsg.MetadataResponse{}
	for _, id := range b.live {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Rack: &w.brokers[id].rack})
	}
	for range req.Topics {
		t := kmsg.MetadataResponseTopic{Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: b.leader, LeaderEpoch: b.epoch, Replicas: b.replicas}}}
		if b.topicErr != nil {
			t = kmsg.MetadataResponseTopic{ErrorCode: b.topicErr.Code}
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// The following methods return the broker that a call has chosen, or the constant failed after an error.
const failed = -1

func (w *world) located() int32 {
	found, err := w.Locate(w.t.Context(), entity.Group, []string{"a", "b"})
	if err != nil || found[1].ErrorCode != 0 {
		return failed
	}
	return found[1].NodeID
}

func (w *world) inTopic() int32 {
	t, _, err := w.Topic(w.t.Context(), "t")
	if err != nil {
		return failed
	}
	return t.Partitions[0].Leader
}

func (w *world) coordinator() int32 {
	resp, err := w.Coordinator(w.t.Context(), entity.Name{ID: "a"}, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return failed
	}
	return resp.(*kmsg.ListGroupsResponse).ThrottleMillis
}

func (w *world) leader() int32 {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	resp, err := w.Leader(w.t.Context(), "t", 0, &kmsg.ListOffsetsRequest{Topics: []kmsg.ListOffsetsRequestTopic{{Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}})
	if err != nil {
		return failed
	}
	return int32(resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset)
}

// expect checks the brokers that Locate, Topic, Coordinator and Leader choose.
func (w *world) expect(want ...int32) {
	w.t.Helper()
	if got := []int32{w.located(), w.inTopic(), w.coordinator(), w.leader()}; !slices.Equal(got, want) {
		w.t.Errorf("Locate, Topic, Coordinator and Leader choose the brokers %v, want %v", got, want)
	}
}

func TestDeposedLeader(t *testing.T) {
	for _, n := range []int32{2, 3, 300} {
		inWorld(t, fmt.Sprint("is asked first, among ", n), n, func(w *world) {
			w.expect(1, 1, 1, 1)
			w.depose(n, 1)
			w.expect(n, n, n, n)
			all, err := w.Each(w.t.Context(), kmsg.NewPtrListGroupsRequest())
			if err != nil || len(all) != int(n)-1 {
				w.t.Errorf("%d brokers are listed: %v", len(all), err)
			}
		})
	}
	inWorld(t, "is asked after the only live broker", 2, func(w *world) {
		w.depose(2, 1)
		w.any = []int32{2, 1}
		w.expect(2, 2, 2, 2)
	})
	inWorld(t, "is faster than the others", 2, func(w *world) {
		w.depose(2, 1)
		w.brokers[2].delay = 300 * time.Millisecond
		w.expect(2, 2, 2, 2)
	})
	inWorld(t, "does not know the topic", 2, func(w *world) {
		w.depose(2, 1)
		w.brokers[1].topicErr = kerr.UnknownTopicOrPartition
		w.expect(2, 2, 2, 2)
	})
	inWorld(t, "is cut off with its rack", 9, func(w *world) {
		for id, b := range w.brokers {
			b.rack = fmt.Sprint((id - 1) / 3)
		}
		w.depose(9, 1, 2, 3)
		w.expect(9, 9, 9, 9)
	})
	inWorld(t, "is cut off with many others, but without a replica", 9, func(w *world) {
		w.brokers[1].replicas = []int32{1, 2, 9}
		w.depose(9, 1, 2, 3, 4)
		if w.leader() != 9 {
			w.t.Error("the deposed leader is read")
		}
	})
	inWorld(t, "has not learned that it leads again", 3, func(w *world) {
		w.brokers[2].epoch += 2
		if w.leader() != failed {
			w.t.Error("the leader of an old epoch is read")
		}
	})
	inWorld(t, "is the only broker that kcoord reaches", 3, func(w *world) {
		w.depose(2, 1)
		w.brokers[2].hangs, w.brokers[3].isDown = true, true
		w.expect(failed, failed, failed, failed)
	})
	inWorld(t, "cannot be told from the new one without the right to describe the topic", 3, func(w *world) {
		for _, b := range w.brokers {
			b.topicErr = kerr.TopicAuthorizationFailed
		}
		w.expect(1, failed, 1, failed)
		w.depose(2, 1)
		w.expect(failed, failed, failed, failed)
	})
}

func (w *world) expectConfirmed(node int32, want bool) {
	w.t.Helper()
	err := w.Confirm(w.t.Context(), entity.Group, node)
	if (err == nil) != want {
		w.t.Errorf("broker %d: got %v, want a confirmation: %t", node, err, want)
	}
}

func TestConfirm(t *testing.T) {
	for _, n := range []int32{2, 3, 300} {
		for _, topicErr := range []*kerr.Error{nil, kerr.TopicAuthorizationFailed} {
			inWorld(t, fmt.Sprint("among ", n, ", with epochs: ", topicErr == nil), n, func(w *world) {
				for _, b := range w.brokers {
					b.topicErr = topicErr
				}
				w.expectConfirmed(1, true)
				w.depose(n, 1)
				for _, first := range []int32{1, n} {
					w.any = []int32{first}
					w.expectConfirmed(1, false)
					w.expectConfirmed(n, true)
				}
			})
		}
	}
	inWorld(t, "a single broker", 1, func(w *world) { w.expectConfirmed(1, true) })
	inWorld(t, "a live broker has missed an election", 3, func(w *world) {
		w.brokers[3].leader, w.brokers[3].epoch = 3, 5
		w.expectConfirmed(1, false)
		w.expectConfirmed(3, true)
	})
	inWorld(t, "the broker is silent, or all others are", 3, func(w *world) {
		w.brokers[2].isDown = true
		w.expectConfirmed(2, false)
		w.brokers[3].isDown = true
		w.expectConfirmed(1, false)
	})
}

func TestSilentBrokers(t *testing.T) {
	inWorld(t, "one of two stops moves, but no lookups", 2, func(w *world) {
		w.brokers[2].hangs = true
		w.expect(1, 1, failed, failed)
	})
	inWorld(t, "are replaced", 9, func(w *world) {
		w.brokers[2].isDown, w.brokers[3].isDown, w.brokers[4].hangs = true, true, true
		w.expect(1, 1, 1, 1)
	})
	inWorld(t, "are asked again", 2, func(w *world) {
		w.brokers[2].delay = 2 * time.Second
		w.located()
		time.Sleep(time.Minute)
		synctest.Wait()
		w.brokers[2].delay = 0
		w.depose(2, 1)
		w.expect(2, 2, 2, 2)
	})
	for n, limit := range map[int32]time.Duration{2: time.Second, 300: 250 * time.Millisecond} {
		inWorld(t, fmt.Sprint("delay only the first lookup, among ", n), n, func(w *world) {
			w.brokers[2].hangs = true
			began := time.Now()
			for range 100 {
				if w.located() != 1 {
					w.t.Fatal("a lookup has failed")
				}
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			if took := time.Since(began); took > limit || w.requests > 100*(1+3*2) {
				w.t.Errorf("the lookups took %s and %d requests", took, w.requests)
			}
		})
	}
}

func TestPanicIsNoAnswer(t *testing.T) {
	inWorld(t, "the brokers that are asked", 3, func(w *world) {
		panicstest.Expect(w.t, 2, 0)
		w.brokers[2].hasBug, w.brokers[3].hasBug = true, true
		if w.located() != failed {
			w.t.Error("one answer was enough")
		}
	})
	inWorld(t, "the caller's goroutine", 1, func(w *world) {
		panicstest.Expect(w.t, 1, 0)
		w.brokers[1].hasBug = true
		panics.Catch(func() { w.located() })
	})
}
