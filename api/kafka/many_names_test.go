package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// countedTopics counts the questions about topic ids.
type countedTopics struct {
	coordinator.Topics
	questions atomic.Int32
}

func (c *countedTopics) Verify(ctx context.Context, names []string) error {
	c.questions.Add(1)
	return c.Topics.Verify(ctx, names)
}

// commitForMany commits an offset for each of several groups, which take turns with the topics. It returns two requests for these
// groups: one for all their offsets, and one that names their topics.
func (s *testServer) commitForMany(groups, topics int) (all, named *kmsg.OffsetFetchRequest) {
	ids := make([][16]byte, topics)
	for i := range ids {
		ids[i] = s.topic(fmt.Sprint("t", i))
	}
	c, all, named := s.client(), &kmsg.OffsetFetchRequest{}, &kmsg.OffsetFetchRequest{}
	for i := range groups {
		name, id := fmt.Sprint("t", i%topics), ids[i%topics]
		commit := &kmsg.OffsetCommitRequest{Group: fmt.Sprint("g", i), Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topicOf(name, id, 0)}}
		if code := do[*kmsg.OffsetCommitResponse](c, 10, commit).Topics[0].Partitions[0].ErrorCode; code != 0 {
			s.t.Fatal(kerr.ErrorForCode(code))
		}
		g := kmsg.OffsetFetchRequestGroup{Group: commit.Group, MemberEpoch: -1}
		all.Groups = append(all.Groups, g)
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: name, TopicID: id, Partitions: []int32{0}}}
		named.Groups = append(named.Groups, g)
	}
	return all, named
}

// countOffsets returns the number of topics with an offset, in all groups.
func countOffsets(resp *kmsg.OffsetFetchResponse) (count int) {
	for _, g := range resp.Groups {
		for _, t := range g.Topics {
			if t.Partitions[0].Offset >= 0 {
				count++
			}
		}
	}
	return count
}

func TestFetchForManyGroupsVerifiesTopicsOnce(t *testing.T) {
	const groups = 200
	var topics countedTopics
	s := newNodeServer(t, func(o *Options, node *coordinator.Options) { topics.Topics, node.Topics = o.Upstream.Topics(), &topics })
	all, named := s.commitForMany(groups, 20)
	for _, test := range []struct {
		version   int16
		req       *kmsg.OffsetFetchRequest
		questions int32
	}{{8, all, 1}, {10, all, 1}, {8, named, 1}, {10, named, 0}} {
		topics.questions.Store(0)
		offsets := countOffsets(do[*kmsg.OffsetFetchResponse](s.client(), test.version, test.req))
		if got := topics.questions.Load(); got != test.questions || offsets != groups {
			t.Errorf("version %d, all offsets %t: %d questions and %d offsets, want %d and %d", test.version, test.req == all, got, offsets, test.questions, groups)
		}
	}
}

// The answer that a name is new expires, so a long request must renew it for one batch of names at a time.
func TestNewNamesAreLookedUpInBatches(t *testing.T) {
	const batch = ownership.QuestionsAtOnce
	var names []string
	fetch := &kmsg.OffsetFetchRequest{Version: 8}
	for i := range 2*batch + 10 {
		names = append(names, fmt.Sprint("new", i))
		fetch.Groups = append(fetch.Groups, kmsg.OffsetFetchRequestGroup{Group: names[i]})
	}
	for _, req := range []kmsg.Request{
		fetch, &kmsg.DescribeGroupsRequest{Version: 5, Groups: names},
		&kmsg.DeleteGroupsRequest{Version: 2, Groups: names}, &kmsg.DescribeTransactionsRequest{TransactionalIDs: names},
	} {
		batches := make(chan int, len(names))
		s := newPassServer(t, passOptions{change: func(o *Options) { o.Node.(testNode).Coordinator.(*namedOwners).batches = batches }})
		do[kmsg.Response](s.client(), req.GetVersion(), req)
		var got []int
		for len(batches) > 0 {
			if size := <-batches; size > 1 {
				got = append(got, size)
			}
		}
		if want := []int{len(names), batch, batch, 10}; !slices.Equal(got, want) {
			t.Errorf("%s: lookups of %v names, want %v", kmsg.NameForKey(req.Key()), got, want)
		}
	}
}

// countedProbes counts the test requests for rights on topics.
type countedProbes struct {
	access.Broker
	count atomic.Int32
}

func (c *countedProbes) Ask(req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == int16(kmsg.ListOffsets) {
		c.count.Add(1)
	}
	return c.Broker.Ask(req)
}

// hidingTopic returns a broker that grants all rights, except those on the topic t0.
func hidingTopic() *countedProbes {
	return &countedProbes{Broker: accesstest.Allowing(func(name string) bool { return name != "t0" })}
}

func TestFetchForManyGroupsProbesTopicsOnce(t *testing.T) {
	const groups, topics = 40, 20
	s := newNodeServer(t)
	all, named := s.commitForMany(groups, topics)
	for _, req := range []*kmsg.OffsetFetchRequest{all, named} {
		for _, version := range []int16{8, 10} {
			probes := hidingTopic()
			offsets := countOffsets(do[*kmsg.OffsetFetchResponse](s.clientWith(probes), version, req))
			if got, want := probes.count.Load(), groups-groups/topics; got != 1 || offsets != want {
				t.Errorf("version %d, all offsets %t: %d probes and %d offsets, want 1 and %d", version, req == all, got, offsets, want)
			}
		}
	}
}

func TestDescriptionOfManyTransactionsProbesTopicsOnce(t *testing.T) {
	const ids = 20
	s, req := newNodeServer(t), &kmsg.DescribeTransactionsRequest{}
	c := s.client()
	for i := range ids {
		name := fmt.Sprint("t", i)
		s.topic(name)
		id := "x" + name
		producer := begin(c, id)
		do[*kmsg.AddPartitionsToTxnResponse](c, 3, &kmsg.AddPartitionsToTxnRequest{
			TransactionalID: id, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: name, Partitions: []int32{0}}},
		})
		req.TransactionalIDs = append(req.TransactionalIDs, id)
	}
	probes, topics := hidingTopic(), 0
	for _, state := range do[*kmsg.DescribeTransactionsResponse](s.clientWith(probes), 0, req).TransactionStates {
		topics += len(state.Topics)
	}
	if got := probes.count.Load(); got != 1 || topics != ids-1 {
		t.Errorf("%d probes and %d topics, want 1 and %d", got, topics, ids-1)
	}
}
