package scenario

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("consumer/range-one-to-three-members", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 7).name
		r.awaitTopicsKnown(g, 7, t)
		m1, m2, m3 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2"), r.newConsumer(g, "m3")
		m1.assignor, m2.assignor, m3.assignor = "range", "range", "range"
		m1.join(t)
		r.awaitAssignmentInterval()
		m2.join(t)
		m1.ping()
		m1.ack()
		m2.ping()
		r.awaitAssignmentInterval()
		m3.join(t)
		m1.ack()
		m1.ack()
		m2.ack()
		m2.ack()
		m2.ack()
		r.awaitAssignment(4, 7, m1, m2, m3)
		for _, m := range []*consumer{m1, m2, m3} {
			m.fullHeartbeat()
		}
		r.awaitAssignmentInterval()
		m1.leave(-1)
		r.awaitAssignment(5, 7, m2, m3)
		m2.fullHeartbeat()
		m3.fullHeartbeat()
	})

	add("consumer/uniform-several-topics", func(r *Run) {
		g := r.ID("g")
		t1 := r.newTopic("t1", 4).name
		t2 := r.newTopic("t2", 3).name
		t3 := r.newTopic("t3", 2).name
		r.awaitTopicsKnown(g, 9, t1, t2, t3)
		m1, m2, m3 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2"), r.newConsumer(g, "m3")
		m1.assignor = "uniform"
		m1.join(t1, t2, t3)
		r.Note("which partitions go where depends on topic ids: only their number is shown")
		r.awaitAssignmentInterval()
		r.Quiet(func() { m2.join(t1, t2, t3) })
		r.awaitAssignment(3, 9, m1, m2)
		r.Note("even to one")
		n := []int{m1.count(), m2.count()}
		slices.Sort(n)
		r.Note("partitions: %v", n)
		r.awaitAssignmentInterval()
		r.Quiet(func() { m3.join(t1, t2, t3) })
		r.awaitAssignment(4, 9, m1, m2, m3)
		r.notePartitionCounts(m1, m2, m3)
		kept := func(before, after []kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
			for _, b := range before {
				for _, p := range b.Partitions {
					if !slices.ContainsFunc(after, func(a kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
						return a.TopicID == b.TopicID && slices.Contains(a.Partitions, p)
					}) {
						return false
					}
				}
			}
			return true
		}
		b1, b2 := m1.owned, m2.owned
		m3.leave(-1)
		r.awaitAssignmentInterval()
		r.awaitAssignment(5, 9, m1, m2)
		r.Note("m1 keeps what it had: %t, m2: %t", kept(b1, m1.owned), kept(b2, m2.owned))
	})

	add("consumer/revocation-comes-first", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 4)
		r.awaitTopicsKnown(g, 4, t.name)
		m1, m2 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2")
		m1.assignor, m2.assignor = "range", "range"
		m1.join(t.name)
		r.awaitAssignmentInterval()
		m2.join(t.name)
		r.Note("m1 is told to revoke")
		m1.ping()
		r.Note("m2 gets nothing while m1 has not said that it did")
		m2.ping()
		m1.ping()
		all := []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: t.id, Partitions: []int32{0, 1, 2, 3}}}
		m1.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.Topics = all })
		m2.ping()
		r.Conn("a").describeConsumerGroups(1, g)
		r.Note("m1 has revoked")
		m1.ack()
		m2.ping()
		m2.ping()
		r.Note("m1 missed the last response and says so again")
		m1.epoch = 2
		m1.ack()
		r.Note("which it may not if it still had what was revoked")
		m1.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch, req.Topics = 2, all })
		r.Conn("a").describeConsumerGroups(1, g)
	})

	add("consumer/static-member-returns", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 4).name
		r.awaitTopicsKnown(g, 4, t)
		m1, m2 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2")
		m1.instance, m2.instance = "i1", "i2"
		m1.assignor, m2.assignor = "range", "range"
		m1.join(t)
		r.awaitAssignmentInterval()
		m2.join(t)
		r.awaitAssignment(3, 4, m1, m2)
		r.Note("m1 leaves for a while: nothing moves")
		m1.leave(-2)
		r.awaitAssignmentInterval()
		m2.ack()
		r.Conn("a").describeConsumerGroups(1, g)
		r.Note("its instance id comes back with another member id and gets the same partitions")
		m3 := r.newConsumer(g, "m3")
		m3.instance, m3.assignor = "i1", "range"
		m3.join(t)
		m3.ack()
		m2.ack()
		r.Note("the old member id is gone")
		m1.epoch = 3
		m1.ping()
		m1.instance = ""
		m1.ping()
		r.Note("leaving for good moves them")
		m3.leave(-1)
		r.awaitAssignmentInterval()
		m2.ack()
		m2.ack()
	})

	add("consumer/topic-created-later", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 2).name
		r.awaitTopicsKnown(g, 2, t)
		late := r.ID("late")
		m1, m2 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2")
		m1.assignor, m2.assignor = "range", "range"
		m1.join(t, late)
		r.awaitAssignmentInterval()
		r.Quiet(func() { m2.join(t) })
		r.awaitAssignment(3, 2, m1, m2)
		r.awaitAssignmentInterval()
		r.newTopic("late", 3)
		r.awaitAssignment(4, 5, m1, m2)
		m1.fullHeartbeat()
		m2.fullHeartbeat()
		r.Conn("a").describeConsumerGroups(1, g)
	})

	add("consumer/regex-subscription", func(r *Run) {
		g := r.ID("g")
		ta := r.newTopic("orders-a", 2).name
		tb := r.newTopic("orders-b", 1).name
		tc := r.newTopic("bills", 2).name
		r.awaitTopicsKnown(g, 5, ta, tb, tc)
		m := r.newConsumer(g, "m1")
		m.assignor = "range"
		regex := r.ID("orders-.*")
		subscribe := func(names []string, regex string) {
			m.epoch, m.owned = 0, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			m.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) {
				req.RebalanceTimeoutMillis, req.SubscribedTopicRegex = 5000, &regex
				req.SubscribedTopicNames, req.Topics, req.ServerAssignor = names, m.owned, &m.assignor
			})
		}
		r.Note("a regex that does not parse")
		subscribe(nil, "(")
		subscribe(nil, "a(?=b)")
		r.Note("one that does; topics come once it is resolved, off the request's path")
		subscribe(nil, regex)
		r.awaitAssignment(3, 3, m)
		r.Conn("a").describeConsumerGroups(1, g)
		r.Note("another member with names gets those only")
		m2 := r.newConsumer(g, "m2")
		m2.assignor = "range"
		r.awaitAssignmentInterval()
		m2.join(tc)
		r.awaitAssignment(4, 5, m, m2)
		m2.fullHeartbeat()
		r.Note("a third with the same regex needs no resolving")
		m3 := r.newConsumer(g, "m3")
		r.awaitAssignmentInterval()
		m3.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) {
			req.RebalanceTimeoutMillis, req.SubscribedTopicRegex = 5000, &regex
			req.Topics, req.ServerAssignor = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, &m.assignor
		})
		r.awaitAssignment(5, 5, m, m2, m3)
		r.Conn("a").describeConsumerGroups(1, g)
	})

	add("consumer/partitions-added", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 2).name
		r.awaitTopicsKnown(g, 2, t)
		m1, m2 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2")
		m1.assignor, m2.assignor = "range", "range"
		m1.join(t)
		r.awaitAssignmentInterval()
		r.Quiet(func() { m2.join(t) })
		r.awaitAssignment(3, 2, m1, m2)
		m1.fullHeartbeat()
		m2.fullHeartbeat()
		r.awaitAssignmentInterval()
		r.Note("the topic grows from 2 to 5 partitions")
		r.Quiet(func() {
			req := kmsg.NewPtrCreatePartitionsRequest()
			req.TimeoutMillis = 5000
			tp := kmsg.NewCreatePartitionsRequestTopic()
			tp.Topic, tp.Count = t, 5
			req.Topics = append(req.Topics, tp)
			if resp := Do[*kmsg.CreatePartitionsResponse](r.Conn("admin"), 3, req); resp.Topics[0].ErrorCode != 0 {
				r.Fail("adding partitions: %s", showCode(resp.Topics[0].ErrorCode))
			}
		})
		r.awaitAssignment(4, 5, m1, m2)
		m1.fullHeartbeat()
		m2.fullHeartbeat()
		r.Conn("a").describeConsumerGroups(1, g)
	})
}
