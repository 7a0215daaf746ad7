package scenario

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("consumer/join-heartbeat-leave", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 3)
		r.awaitTopicsKnown(g, 3, t.name)

		r.Note("v0: the coordinator makes the member id")
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.RebalanceTimeoutMillis = g, 5000
		req.SubscribedTopicNames, req.Topics = []string{t.name}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		a := &consumer{c: r.Conn("a"), group: g, timeout: 5 * time.Second, topics: []string{t.name}}
		WaitAnd(a.c.Send(0, req), func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
			if resp.MemberID != nil && *resp.MemberID != "" {
				a.id, a.epoch = *resp.MemberID, resp.MemberEpoch
				r.Label("a", a.id)
			}
		})
		a.ping()
		a.fullHeartbeat()
		a.commit(9, a.epoch, t, 0, 5)
		a.leave(-1)
		a.epoch = 2
		a.ping()
		a.c.describeConsumerGroups(0, g)

		r.Note("v1: the member brings its id; the group goes on from its last epoch")
		m := r.newConsumer(g, "m1")
		m.join(t.name)
		m.ping()
		m.fullHeartbeat()
		r.Note("a topic twice in the subscription, and joining again, change nothing")
		m.join(t.name, t.name)
		m.leave(-1)
		m.leave(-1)
	})

	add("consumer/invalid-heartbeats", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 1)
		r.awaitTopicsKnown(g, 1, t.name)
		bad := func(what string, version int16, edit func(*kmsg.ConsumerGroupHeartbeatRequest)) {
			r.Note("%s", what)
			m := &consumer{c: r.Conn("a"), group: g, id: r.ID("m"), version: version}
			m.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) {
				req.RebalanceTimeoutMillis = 5000
				req.SubscribedTopicNames, req.Topics = []string{t.name}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
				edit(req)
			})
		}
		bad("no group", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.Group = "" })
		bad("v1 without a member id", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.MemberID = "" })
		bad("v0 without a member id, not joining", 0, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.MemberID, q.MemberEpoch = "", 1 })
		bad("v0 without a member id, leaving", 0, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.MemberID, q.MemberEpoch = "", -1 })
		bad("empty instance id", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.InstanceID = new("") })
		bad("empty rack", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.RackID = new("") })
		bad("joining without a rebalance timeout", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.RebalanceTimeoutMillis = -1 })
		bad("joining without a subscription", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.SubscribedTopicNames = nil })
		bad("joining without owned partitions", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.Topics = nil })
		bad("joining with partitions", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) {
			q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: t.id, Partitions: []int32{0}}}
		})
		bad("unknown assignor", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.ServerAssignor = new("sticky") })
		bad("unknown assignor, later", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) {
			q.MemberEpoch, q.ServerAssignor = 3, new("Range")
		})
		bad("leaving for a while without an instance id", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.MemberEpoch = -2 })
		bad("epoch -3", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.MemberEpoch = -3 })
		bad("no such group", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.MemberEpoch = 1 })
		bad("leaving no such group", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.MemberEpoch = -1 })
		r.Conn("a").describeConsumerGroups(1, g)
		r.Note("an unknown topic and an empty subscription are fine")
		bad("empty subscription", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.SubscribedTopicNames = []string{} })
		bad("unknown topic", 1, func(q *kmsg.ConsumerGroupHeartbeatRequest) {
			q.MemberID, q.SubscribedTopicNames = r.ID("m2"), []string{r.ID("nowhere")}
		})
	})

	add("consumer/fencing", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 2)
		r.awaitTopicsKnown(g, 2, t.name)
		m1, m2 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2")
		m1.join(t.name)
		r.awaitAssignmentInterval()
		r.Quiet(func() { m2.join(t.name) })
		r.awaitAssignment(3, 2, m1, m2)
		at := func(what string, m *consumer, epoch int32) {
			r.Note("%s", what)
			was := m.epoch
			m.epoch = epoch
			m.ping()
			m.epoch = was
		}
		at("an epoch to come", m1, 4)
		at("the previous epoch, without owned partitions", m1, 2)
		at("an epoch long past", m2, 1)
		at("a member id that nobody has", r.newConsumer(g, "m9"), 3)
		at("a member id that nobody has leaves", r.newConsumer(g, "m9"), -1)
		r.Note("the previous epoch, with partitions that it has")
		m1.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch, req.Topics = 2, m1.owned })
		r.Note("the previous epoch, with partitions that it has not")
		m1.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) {
			req.MemberEpoch = 2
			req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: t.id, Partitions: []int32{0, 1}}}
		})
		r.Note("a fenced member starts over from epoch 0, and keeps its partitions: the group's epoch stays")
		m1.join(t.name)
		m2.ack()
	})

	add("consumer/session-timeout", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 4).name
		r.awaitTopicsKnown(g, 4, t)
		r.presetConsumerGroup(g, "consumer.session.timeout.ms=3000")
		m1, m2 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2")
		m1.assignor, m2.assignor = "range", "range"
		m1.join(t)
		r.awaitAssignmentInterval()
		m2.join(t)
		r.awaitAssignment(3, 4, m1, m2)
		r.Note("m2 falls silent; its session times out after 3 s")
		r.Quiet(func() {
			for range 7 {
				time.Sleep(200 * time.Millisecond)
				m1.ping()
			}
		})
		r.Note("after half of it m1 is in epoch %d with %d partitions", m1.epoch, m1.count())
		r.awaitAssignment(4, 4, m1)
		m2.ping()
		r.awaitAssignmentInterval()
		m2.join(t)
		r.Conn("a").describeConsumerGroups(1, g)
	})

	add("consumer/commit-and-fetch-with-epochs", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 4)
		r.awaitTopicsKnown(g, 4, t.name)
		m1, m2 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2")
		m1.assignor, m2.assignor = "range", "range"
		m1.join(t.name)
		r.awaitAssignmentInterval()
		r.Quiet(func() { m2.join(t.name) })
		r.awaitAssignment(3, 4, m1, m2)
		r.Note("m1 has partitions 0 and 1 since epoch 2, m2 has 2 and 3 since epoch 3")
		m1.fullHeartbeat()
		m2.fullHeartbeat()
		for _, v := range []int16{8, 9, 10} {
			r.Note("OffsetCommit v%d", v)
			m1.commit(v, 3, t, 0, 10)
			m1.commit(v, 4, t, 0, 11)
			m1.commit(v, 2, t, 0, 12)
			m1.commit(v, 1, t, 0, 13)
			m1.commit(v, 2, t, 3, 14)
			m2.commit(v, 2, t, 3, 15)
			m2.commit(v, 3, t, 0, 16)
			m1.commit(v, -1, t, 0, 17)
			(&consumer{c: m1.c, group: g, id: "nobody"}).commit(v, 3, t, 0, 18)
			(&consumer{c: m1.c, group: g, id: ""}).commit(v, -1, t, 0, 19)
		}
		m1.commit(10, 3, topicRef{id: [16]byte{1, 2, 3}}, 0, 20)
		for _, v := range []int16{8, 9, 10} {
			r.Note("OffsetFetch v%d", v)
			m1.c.fetchAsMember(v, g, &m1.id, 3, t, 0)
			m1.c.fetchAsMember(v, g, &m1.id, 2, t, 0)
			m1.c.fetchAsMember(v, g, &m1.id, 4, t, 0)
			m1.c.fetchAsMember(v, g, new("nobody"), 3, t, 0)
			m1.c.fetchAsMember(v, g, new(""), 3, t, 0)
			m1.c.fetchAsMember(v, g, nil, -1, t, 3)
		}
		m1.c.fetchAsMember(10, g, nil, -1, topicRef{id: [16]byte{1, 2, 3}}, 0)
	})

	add("consumer/describe-and-list", func(r *Run) {
		g, empty, classic, simple := r.ID("g"), r.ID("empty"), r.ID("classic"), r.ID("simple")
		t := r.newTopic("t", 3)
		r.awaitTopicsKnown(g, 3, t.name)
		for _, other := range []string{empty, classic, simple} {
			r.awaitGroupCoordinator(other)
		}
		c := r.Conn("a")
		m1, m2 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2")
		m1.assignor, m1.instance = "range", "i1"
		m1.join(t.name)
		m1.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.RackID = new("rack-1") })
		c.describeConsumerGroups(0, g)
		c.describeConsumerGroups(1, g)
		r.awaitAssignmentInterval()
		m2.assignor = "range"
		m2.join(t.name)
		r.Note("m1 has not revoked yet")
		c.describeConsumerGroups(1, g)
		m1.ack()
		r.Note("m1 is revoking")
		c.describeConsumerGroups(1, g)

		e := &consumer{c: c, group: empty, id: r.ID("e"), version: 1, timeout: time.Second}
		r.Quiet(func() {
			e.join(t.name)
			e.commit(9, 2, t, 0, 1)
			e.leave(-1)
			c.joinAlone(classic, "k")
			c.commitOffset(8, simple, "", -1, t.name, 0, 1)
		})
		r.Note("groups that are no consumer groups, and none")
		c.describeConsumerGroups(1, empty, classic, simple, r.ID("none"), "")
		r.Note("DescribeGroups of consumer groups")
		c.describeGroups(5, g)
		c.describeGroups(6, g)
		c.describeGroups(6, empty)
		c.noteGroupTypes("all", nil, nil)
		c.noteGroupTypes("consumer", []string{"consumer"}, nil)
		c.noteGroupTypes("CONSUMER", []string{"CONSUMER"}, nil)
		c.noteGroupTypes("classic", []string{"classic"}, nil)
		c.noteGroupTypes("share", []string{"share"}, nil)
		c.noteGroupTypes("nonsense", []string{"nonsense"}, nil)
		c.noteGroupTypes("reconciling", nil, []string{"Reconciling"})
		c.noteGroupTypes("Empty consumer", []string{"consumer"}, []string{"Empty"})
		c.noteGroupTypes("stable or assigning", nil, []string{"stable", "assigning"})
		r.awaitAssignment(3, 3, m1, m2)
		c.noteGroupTypes("stable consumer", []string{"consumer"}, []string{"Stable"})
	})

	add("consumer/delete-group-and-offsets", func(r *Run) {
		g, none := r.ID("g"), r.ID("none")
		t := r.newTopic("t", 2)
		u := r.newTopic("u", 1)
		r.awaitTopicsKnown(g, 3, t.name, u.name)
		c := r.Conn("a")
		m := r.newConsumer(g, "m1")
		m.join(t.name)
		m.commit(9, m.epoch, t, 0, 1)
		m.commit(9, m.epoch, t, 1, 2)
		m.commit(9, m.epoch, u, 0, 3)
		c.deleteGroups(2, g)
		del := func(topic string, partition int32) {
			req := kmsg.NewPtrOffsetDeleteRequest()
			req.Group = g
			tp := kmsg.NewOffsetDeleteRequestTopic()
			tp.Topic = topic
			entry := kmsg.NewOffsetDeleteRequestTopicPartition()
			entry.Partition = partition
			tp.Partitions = append(tp.Partitions, entry)
			req.Topics = append(req.Topics, tp)
			Do[*kmsg.OffsetDeleteResponse](c, 0, req)
		}
		r.Note("offsets of a subscribed topic stay, those of another go")
		del(t.name, 0)
		del(u.name, 0)
		c.fetchAllOffsets(g, false)
		m.leave(-1)
		del(t.name, 1)
		c.fetchAllOffsets(g, false)
		c.deleteGroups(2, g, none)
		c.describeConsumerGroups(1, g)
		c.fetchAllOffsets(g, false)
		c.deleteGroups(2, g)
		r.Note("the id can be used again, from the start")
		m.join(t.name)
	})

	add("consumer/commit-while-revoking", func(r *Run) {
		g := r.newCalmGroup()
		m1, m2 := g.stableConsumers("", "")
		m2.leave(-1)
		m1.ack()
		m2.join(g.t.name)
		m1.ping()
		r.Note("m1 got partitions 0 and 1 in epoch 2. It got 2 and 3 in epoch 4, and must revoke them")
		m1.commit(9, 4, g.t, 3, 1)
		m1.commit(9, 3, g.t, 3, 2)
		m1.commit(9, 3, g.t, 0, 3)
		r.Note("one stale partition fails the whole request")
		m1.c.commitAs(9, m1.as(3), g.t.offsets(at(1, 4), at(2, 4), at(7, 4)))
		m1.ack()
		m1.commit(9, 4, g.t, 3, 5)
		m1.commit(9, 4, g.t, 1, 6)
		m1.c.fetchOffsets(9, true, offsetQuery{g.id, m1.id, 4, nil}, offsetQuery{g.id, m1.id, 5, nil})
	})

	add("consumer/transactional-commits", func(r *Run) {
		g := r.newCalmGroup()
		m1, m2 := g.stableConsumers("i1", "")
		c := r.Conn("producer")
		r.awaitProducerIDs(r.ID("x"))
		x := c.beginWithGroup(r.ID("x"), "pid", g.id)
		for v := range int16(7) {
			r.Note("TxnOffsetCommit v%d", v)
			x.commit(v, nonMember(g.id), g.t.offsets(at(1, int64(v))))
			if v < 3 {
				continue
			}
			for _, who := range []committer{
				m1.as(3), m1.as(2), m1.as(1), m1.as(4), m1.as(-1), m2.as(3), m2.as(2),
				{group: g.id, member: "nobody", generation: 3}, {group: g.id, generation: 3}, {group: g.id, instance: "i1", generation: -1},
				{group: g.id, member: m2.id, instance: "i1", generation: 3},
			} {
				x.commit(v, who, g.t.offsets(at(0, int64(10*v)+int64(who.generation))))
			}
		}
		c.fetchOffsets(9, true, offsetQuery{g.id, m1.id, 3, []topicPartitions{g.t.partitions(0, 1, 2)}})
		r.Note("the offsets outlive the member that sent them")
		m1.leave(-1)
		x.endAndAwait(true)
		r.Until("the offsets are visible", func() bool { return c.offsetIs(g.id, g.t, 1, baseOffset+6) })
		c.fetchOffsetsBothWays(g.id, g.t, 0, 1)
	})

	add("consumer/commits-to-an-empty-group", func(r *Run) {
		g := r.newCalmGroup()
		m := g.consumer("m1", "")
		m.join(g.t.name)
		m.leave(-1)
		m.commit(9, 2, g.t, 0, 1)
		m.commit(9, -1, g.t, 1, 2)
		m.c.commitAs(2, nonMember(g.id), g.t.offsets(at(2, 3)))
		m.c.fetchAsMember(9, g.id, &m.id, -1, g.t, 1)
		m.c.fetchOffsets(7, false, query(g.id, g.t.partitions(0, 1, 2)))
		g.note()
	})

	add("consumer/offsets-expire", func(r *Run) {
		g := r.newCalmGroup()
		c := r.Conn("a")
		u := r.newTopic("u", 1)
		brief := nonMember(g.id)
		brief.retention = 1500 * time.Millisecond
		c.commitAs(2, brief, g.t.offsets(at(0, 1)), u.offsets(at(0, 2)))
		m := g.consumer("m1", "")
		m.join(g.t.name)
		c.deleteOffsets(g.id, topicRef{name: keeperTopic}.partitions(0))
		r.Until("the offset of the unsubscribed topic has expired", func() bool { return c.offsetIs(g.id, u, 0, -1) })
		c.fetchAllOffsets(g.id, false)
		m.leave(-1)
		r.Until("the group has expired", func() bool { return c.describeConsumerGroups(1, g.id).Groups[0].ErrorCode != 0 })
		c.fetchAllOffsets(g.id, false)
		m.join(g.t.name)
	})
}
