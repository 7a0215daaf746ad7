package group

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// TestConsumerMemberBytes compares the bytes that members count against the limit with their heap.
func TestConsumerMemberBytes(t *testing.T) {
	const defaultLimit = 256 << 20
	for _, c := range []struct{ groups, members, topics, partitions, mustFit int }{
		{groups: 100, members: 10, topics: 1, partitions: 100, mustFit: 100_000},
		{groups: 10, members: 100, topics: 1, partitions: 1000, mustFit: 100_000},
		{groups: 100, members: 10, topics: 10, partitions: 10},
		{groups: 100, members: 10, topics: 1, partitions: 10},
		{groups: 1000, members: 1, topics: 1, partitions: 1},
		{groups: 50, members: 2, topics: 1, partitions: 1000},
		{groups: 20, members: 2, topics: 200, partitions: 2},
	} {
		var topics []Topic
		for i := range c.topics {
			name := fmt.Sprintf("topic-%010d", i)
			topics = append(topics, Topic{Name: name, ID: idOf(name), Partitions: int32(c.partitions)})
		}
		b := newBareGroup(t, 1)
		b.catalog = NewCatalog(2, topics)
		before := liveHeap()
		for g := range c.groups {
			id := fmt.Sprintf("group-%010d", g)
			b.Loaded(epoch, id, &b.out)
			for i := range 3 * c.members { // after three rounds, each member has its target
				r := heartbeatOf(fmt.Sprintf("member-%015d", i%c.members), 0)
				r.Group, r.Client = id, Client{ID: fmt.Sprint("consumer-", i%c.members), Host: "/127.0.0.1"}
				r.SubscribedTopicNames, r.Topics = nil, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
				for topic := range c.topics {
					r.SubscribedTopicNames = append(r.SubscribedTopicNames, fmt.Sprintf("topic-%010d", topic))
				}
				b.do(r)
			}
		}
		n := c.groups * c.members
		heap, counted := (liveHeap()-before)/n, b.MemberBytes()/n
		if state := b.do(Observe{"group-0000000000"}).(Observed).State; state != "Stable" {
			t.Fatalf("%+v: the group is %s", c, state)
		}
		if heap > counted*5/4 || counted > heap*3/2 || counted*c.mustFit > defaultLimit {
			t.Errorf("%+v: a member takes %d bytes of the heap, and counts %d", c, heap, counted)
		}
	}
}
