package kafka

import (
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

var consumerDefaults = group.ConsumerSettings{SessionTimeout: time.Minute, HeartbeatInterval: 5 * time.Second}

// consumer is a member of a consumer group.
type consumer struct {
	*client
	group, id string
	epoch     int32
	assigned  map[[16]byte]int // number of partitions by topic
	last      *kmsg.ConsumerGroupHeartbeatResponse
}

func (m *consumer) request() *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = 1, m.group, m.id, m.epoch
	return req
}

func (m *consumer) beat(req *kmsg.ConsumerGroupHeartbeatRequest) {
	m.t.Helper()
	if m.last = do[*kmsg.ConsumerGroupHeartbeatResponse](m.client, 1, req); m.last.ErrorCode != 0 {
		return
	}
	m.epoch = m.last.MemberEpoch
	if m.last.Assignment != nil {
		m.assigned = map[[16]byte]int{}
		for _, t := range m.last.Assignment.Topics {
			m.assigned[t.TopicID] = len(t.Partitions)
		}
	}
}

// joinConsumer subscribes to a topic, or to a regular expression if the subscription contains a star.
func joinConsumer(c *client, id, subscription string) *consumer {
	c.t.Helper()
	m := &consumer{client: c, group: id, id: "m"}
	req := m.request()
	req.RebalanceTimeoutMillis, req.Topics = 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if strings.Contains(subscription, "*") {
		req.SubscribedTopicRegex = &subscription
	} else {
		req.SubscribedTopicNames = []string{subscription}
	}
	m.beat(req)
	return m
}

// beatUntil sends heartbeats until a condition holds.
func (m *consumer) beatUntil(what string, holds func() bool) {
	m.t.Helper()
	for limit := time.Now().Add(patience); !holds(); runtime.Gosched() {
		m.beat(m.request())
		if m.last.ErrorCode != 0 || time.Now().After(limit) {
			m.t.Fatalf("not %s: %+v, assigned %v", what, m.last, m.assigned)
		}
	}
}

func TestConsumerFollowsItsTopic(t *testing.T) {
	s := newNodeServer(t)
	id := s.topic("t")
	m := joinConsumer(s.client(), "g", "t")
	if m.assigned[id] != 2 {
		t.Fatalf("a topic that was just created is not assigned at once: %+v", m.last)
	}
	do[*kmsg.CreatePartitionsResponse](s.client(), 3, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 5}}})
	m.beatUntil("grown", func() bool { return m.assigned[id] == 5 })
	do[*kmsg.DeleteTopicsResponse](s.client(), 5, &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}})
	m.beatUntil("deleted", func() bool { return len(m.assigned) == 0 })
}

func TestLargeAssignmentArrives(t *testing.T) {
	s := newNodeServer(t)
	topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: 20_000, ReplicationFactor: 1}
	id := do[*kmsg.CreateTopicsResponse](s.client(), 7, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}}).Topics[0].TopicID
	m := joinConsumer(s.client(), "g", "t")
	if len(m.assigned) != 0 {
		t.Fatal("the assignment was computed under the shard's lock")
	}
	m.beatUntil("assigned", func() bool { return m.assigned[id] == 20_000 })
}

func TestRegexUsesRightsOfMember(t *testing.T) {
	s := newNodeServer(t)
	open, secret := s.topic("a-open"), s.topic("a-secret")
	s.topic("ba-open")
	for name, tc := range map[string]struct {
		c    *client
		want [][16]byte
	}{"all": {s.client(), [][16]byte{open, secret}}, "some": {s.clientWith(allowing("some", "a-open", "ba-open")), [][16]byte{open}}} {
		m := joinConsumer(tc.c, name, "a-.*")
		m.beatUntil("assigned", func() bool { return len(m.assigned) > 0 })
		if len(m.assigned) != len(tc.want) || slices.ContainsFunc(tc.want, func(id [16]byte) bool { return m.assigned[id] != 2 }) {
			t.Errorf("%s: assigned %v, want %v", name, m.assigned, tc.want)
		}
	}
}

func TestDescribeHidesGroupWithDeniedTopic(t *testing.T) {
	s := newNodeServer(t)
	for _, name := range []string{"open", "secret"} {
		s.topic(name)
		joinConsumer(s.client(), "of-"+name, name)
	}
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"of-open", "of-secret", "foreign", "none"}}
	var got []string
	for _, g := range do[*kmsg.ConsumerGroupDescribeResponse](s.clientWith(allowing("of-open", "of-secret", "none", "open")), 1, req).Groups {
		got = append(got, fmt.Sprint(g.Group, " ", g.ErrorCode, " ", len(g.Members)))
	}
	if want := []string{"foreign 30 0", "of-open 0 1", "of-secret 29 0", "none 69 0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestConsumerGroupsAreRefused(t *testing.T) {
	follower := &fakeQuorum{}
	follower.role.Store(&Role{})
	for want, change := range map[*kerr.Error]func(*Options){
		kerr.NotCoordinator:     func(o *Options) { o.Quorum = follower },
		kerr.UnsupportedVersion: func(o *Options) { o.OnlyClassicGroups = true },
	} {
		c := newTestServer(t, replyOK, change).client()
		described := do[*kmsg.ConsumerGroupDescribeResponse](c, 1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}).Groups[0]
		if beat := joinConsumer(c, "g", "t").last; beat.ErrorCode != want.Code || described.ErrorCode != want.Code || described.Group != "g" {
			t.Errorf("want %s, got %+v and %+v", want.Message, beat, described)
		}
	}
}

func TestGroupSettingsApplyAtOnce(t *testing.T) {
	s := newNodeServer(t)
	s.up.ConfigureGroups(consumerDefaults, group.ConsumerSettings{}, group.ConsumerSettings{SessionTimeout: time.Hour, HeartbeatInterval: time.Hour})
	m, other := joinConsumer(s.client(), "g", "t"), joinConsumer(s.client(), "other", "t")
	for _, tc := range []struct {
		op   kmsg.IncrementalAlterConfigOp
		want int32
	}{{kmsg.IncrementalAlterConfigOpSet, 7000}, {kmsg.IncrementalAlterConfigOpDelete, 5000}} {
		do[*kmsg.IncrementalAlterConfigsResponse](s.client(), 1, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "consumer.heartbeat.interval.ms", Op: tc.op, Value: ptr("7000")}},
		}}})
		m.beat(m.request())
		other.beat(other.request())
		if m.last.HeartbeatIntervalMillis != tc.want || other.last.HeartbeatIntervalMillis != 5000 {
			t.Errorf("%s: the group has %+v, another one %+v", tc.op, m.last, other.last)
		}
	}
}

func TestFollowerReportsChangedGroupSettings(t *testing.T) {
	q, leader := &fakeQuorum{}, &fakeLeader{}
	q.role.Store(&Role{Leader: leader})
	c := newTestServer(t, replyOK, func(o *Options) { o.Quorum = q }).client()
	configs := []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "a", Value: ptr("1")}, {Name: "b"}}
	for version := range int16(2) {
		do[*kmsg.IncrementalAlterConfigsResponse](c, version, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: configs}, {ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g"},
		}})
		if n := leader.changes.Swap(0); n != 1 {
			t.Errorf("v%d: the leader was told of %d groups", version, n)
		}
	}
}

func TestWatchAndLogOfConsumerGroup(t *testing.T) {
	s := newNodeServer(t, func(o *Options, node *coordinator.Options) { node.Log = o.Log })
	s.topic("t")
	changed, stop := s.srv.o.Node.(*coordinator.Node).Watch("g")
	defer stop()
	m := joinConsumer(s.client(), "g", "t")
	<-changed
	s.log.await(t, fmt.Sprintf(`"group":"g","type":"consumer","epoch":%d,"cause":"a member joined"`, m.epoch))
}

func TestTxnCommitWithStaleEpoch(t *testing.T) {
	s := newNodeServer(t)
	id, c := s.topic("t"), s.client()
	m, producer := joinConsumer(c, "g", "t"), begin(c, "x")
	for version, want := range map[int16]*kerr.Error{5: kerr.IllegalGeneration, 6: kerr.StaleMemberEpoch} {
		resp := do[*kmsg.TxnOffsetCommitResponse](c, version, &kmsg.TxnOffsetCommitRequest{
			TransactionalID: "x", ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch, Group: "g", MemberID: m.id, Generation: m.epoch + 1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", TopicID: id, Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}},
		})
		if got := resp.Topics[0].Partitions[0].ErrorCode; got != want.Code {
			t.Errorf("v%d: %d, want %s", version, got, want.Message)
		}
	}
}

// BenchmarkConsumerHeartbeat sends steady heartbeats to a real coordinator, over 64 connections.
func BenchmarkConsumerHeartbeat(b *testing.B) {
	s := newNodeServer(b, func(_ *Options, o *coordinator.Options) { o.Shards = 50 })
	s.up.ConfigureGroups(consumerDefaults, consumerDefaults, consumerDefaults)
	s.topic("t")
	members := make([]*consumer, 64)
	for i := range members {
		members[i] = joinConsumer(s.client(), fmt.Sprint("g", i), "t")
	}
	b.ReportAllocs()
	b.ResetTimer()
	var all sync.WaitGroup
	for _, m := range members {
		all.Go(func() {
			request, size := frame(1, m.request()), 0
			m.nc.SetDeadline(time.Time{})
			for response, i := make([]byte, 256), 0; i < b.N/len(members); i++ {
				_, err := m.nc.Write(request)
				if err == nil {
					size, err = io.ReadAtLeast(m.nc, response, max(size, 1))
				}
				if err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
}
