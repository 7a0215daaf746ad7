package inspect

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/storage/memlog"
)

// countingBroker counts its requests. Each takes a millisecond of fake time, so concurrent lookups share the next one.
type countingBroker struct {
	mu       sync.Mutex
	broker   *clustertest.Broker
	requests atomic.Int32
	delay    time.Duration // added to each request
}

func (b *countingBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	b.requests.Add(1)
	time.Sleep(time.Millisecond + b.delay)
	if req.Key() == kmsg.DescribeShareGroupOffsets.Int16() {
		return nil, cluster.ErrUnsupported
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.broker.Send(ctx, node, req)
}

// countingTopics counts the questions about topic ids. All topics have the same id.
type countingTopics struct {
	coordinator.Topics
	questions atomic.Int32
}

func (*countingTopics) ClusterID() string                                { return "c" }
func (*countingTopics) ID(string) [16]byte                               { return [16]byte{1} }
func (*countingTopics) IDs(context.Context) (map[string][16]byte, error) { return nil, nil }
func (*countingTopics) IsSilent() bool                                   { return false }
func (*countingTopics) IsMissing(string) bool                            { return false }
func (*countingTopics) Expect(string, [16]byte)                          {}

func (c *countingTopics) Verify(context.Context, []string) error {
	c.questions.Add(1)
	return nil
}

func inspectorOf(t *testing.T, b *countingBroker, topics coordinator.Topics) *Inspector {
	store := memlog.New(coordinator.Index)
	t.Cleanup(func() { store.Close() })
	o := coordinator.Options{Backend: store, Shards: 2, TxnShards: 1, Topics: topics, Group: group.Config{Retention: time.Hour, RetentionCheckInterval: time.Hour}}
	o.Catalog = func() *group.Catalog { return nil }
	if b != nil {
		o.Cluster = func() (cluster.Sender, func()) { return b, func() {} }
	}
	n, err := coordinator.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	return Of(n)
}

// expectOffset reads some groups together, and checks that each has one offset.
func expectOffset(t *testing.T, in *Inspector, ids []string) {
	t.Helper()
	all, err := in.Groups(t.Context(), ids, true, true)
	if err != nil {
		t.Fatal(err)
	}
	for i, g := range all {
		if g.ID != ids[i] || len(g.Offsets) != 1 {
			t.Fatalf("%s: %+v", ids[i], g)
		}
	}
}

func TestOwnGroupsShareOneQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var topics countingTopics
		in := inspectorOf(t, nil, &topics)
		var ids []string
		for i := range 100 {
			id := fmt.Sprint("g", i)
			topic := kmsg.OffsetCommitRequestTopic{Topic: id, TopicID: topics.ID(id), Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}
			commit := &kmsg.OffsetCommitRequest{Version: 10, Group: id, Generation: -1, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}
			if _, err := AskGroup[group.Response](t.Context(), in.Coordinator, group.Commit{OffsetCommitRequest: commit}); err != nil {
				t.Fatal(err)
			}
			ids = append(ids, id)
		}
		expectOffset(t, in, ids)
		if got := topics.questions.Load(); got != 1 {
			t.Errorf("%d questions about the topics, want 1", got)
		}
	})
}

func TestBrokersGroupsShareRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups = 1000
		b := &countingBroker{broker: clustertest.New()}
		b.broker.Topics["t"] = clustertest.Topic{ID: [16]byte{1}, Partitions: 1}
		for i := range groups {
			b.broker.Offsets[fmt.Sprint("g", i)] = clustertest.OffsetsOf(cluster.Offset{Topic: "t", Offset: 5})
		}
		expectOffset(t, inspectorOf(t, b, nil), slices.Collect(maps.Keys(b.broker.Offsets)))
		if got := b.requests.Load(); got > groups/10 {
			t.Errorf("%d requests for %d groups", got, groups)
		}
	})
}

// The broker is so slow that its first answers expire before it has given the last.
func TestUnknownGroupsShareRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups = 3000
		b := &countingBroker{broker: clustertest.New(), delay: 50 * time.Millisecond}
		var ids []string
		for i := range groups {
			ids = append(ids, fmt.Sprint("g", i))
		}
		all, err := inspectorOf(t, b, nil).Groups(t.Context(), ids, true, true)
		if err != nil || slices.ContainsFunc(all, func(g *Group) bool { return !g.IsMissing() }) {
			t.Fatalf("not all groups are missing: %v", err)
		}
		if got := b.requests.Load(); got > groups/10 {
			t.Errorf("%d requests for %d groups", got, groups)
		}
	})
}

func TestGroupsTogetherEqualGroupsAlone(t *testing.T) {
	for _, release := range []clustertest.Release{clustertest.Kafka4, clustertest.Kafka39, clustertest.Kafka28} {
		synctest.Test(t, func(t *testing.T) {
			b := &countingBroker{broker: clustertest.Sample()}
			b.broker.Release = release
			delete(b.broker.Groups, "denied") // its owner is unknown, which fails the whole call
			ids := append(slices.Sorted(maps.Keys(b.broker.Groups)), "negative", "missing")
			in := inspectorOf(t, b, nil)
			for _, refusal := range []int16{0, -1} {
				b.mu.Lock()
				b.broker.Refusals[kmsg.OffsetFetch] = refusal
				b.mu.Unlock()
				together, err := in.Groups(t.Context(), ids, true, true)
				if err != nil {
					t.Fatal(err)
				}
				for i, id := range ids {
					if alone, err := in.GroupWithOffsets(t.Context(), id, true); err != nil || !reflect.DeepEqual(together[i], alone) { //nolint:govet // the errors must have equal contents too
						t.Errorf("release %d, refusal %d: %+v together, but %+v and %v alone", release, refusal, together[i], alone, err)
					}
				}
			}
		})
	}
}
