package scenario

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("streams/join-heartbeat-leave", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 3).name
		r.awaitStreamsTopics(g, t)
		m := r.newStreamsMember(g, "m1", subtopology("0", t))
		m.version = 0
		m.join()
		m.ping()
		m.ack()
		m.full()
		r.Note("v1")
		m.version = 1
		m.ping()
		m.c.describeStreamsGroups(1, g)
		m.keepGroup(t)
		m.leave(-1)
		m.c.describeStreamsGroups(0, g)
		r.Note("it is gone, and the group goes on from its last epoch")
		m.leave(-1)
		m.epoch = 2
		m.ping()
		m.join()
		r.Note("joining again changes nothing")
		m.join()
		m.ping()
		m.leave(-1)
	})

	add("streams/invalid-heartbeats", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 1).name
		r.awaitStreamsTopics(g, t)
		bad := func(what string, edit func(*kmsg.StreamsGroupHeartbeatRequest)) {
			r.Note("%s", what)
			m := r.newStreamsMember(g, "m", subtopology("0", t))
			m.c = r.Conn("a")
			m.active, m.standby, m.warmup = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
			m.heartbeat(func(req *kmsg.StreamsGroupHeartbeatRequest) { m.all(req); req.Topology = m.topology; edit(req) })
		}
		one := []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{0}}}
		bad("no group", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.Group = "" })
		bad("no member id", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.MemberID = "" })
		bad("empty instance id", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.InstanceID = new("") })
		bad("empty rack", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.RackID = new("") })
		bad("joining without a rebalance timeout", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.RebalanceTimeoutMillis = -1 })
		bad("joining without a topology", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.Topology = nil })
		bad("joining with tasks", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.ActiveTasks = one })
		bad("two kinds of tasks of three", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.WarmupTasks = nil })
		bad("a topology later", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.MemberEpoch = 1 })
		bad("epoch -3", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.MemberEpoch = -3 })
		bad("leaving for a while without an instance id", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.MemberEpoch, q.Topology = -2, nil })
		bad("no such group", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.MemberEpoch, q.Topology = 1, nil })
		bad("leaving no such group", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.MemberEpoch, q.Topology = -1, nil })
		sub := func(s subtopologyInfo) func(*kmsg.StreamsGroupHeartbeatRequest) {
			return func(q *kmsg.StreamsGroupHeartbeatRequest) { q.Topology = newTopology(0, s) }
		}
		s := subtopology("0")
		s.SourceTopicRegex = []string{"t.*"}
		bad("source topics by regular expression", sub(s))
		s = subtopology("0", t)
		s.StateChangelogTopics = []kmsg.TopicInfo{internalTopic(r.ID("changelog"), 1)}
		bad("a changelog topic with a number of partitions", sub(s))
		bad("one of Kafka's own topics", sub(subtopology("0", "__consumer_offsets")))
		bad("a name that no topic can have", sub(subtopology("0", "a/b")))
		r.Conn("a").describeStreamsGroups(1, g)
		s = subtopology("0")
		s.RepartitionSourceTopics = []kmsg.TopicInfo{internalTopic(r.ID("nobody-writes"), 0)}
		bad("a repartition topic that nobody writes", sub(s))
		bad("a subtopology that reads nothing", sub(subtopology("0")))
		bad("a negative topology epoch", func(q *kmsg.StreamsGroupHeartbeatRequest) { q.Topology = newTopology(-1, subtopology("0", t)) })
		r.Conn("a").describeStreamsGroups(1, g)
		r.Note("a subtopology id twice")
		m := r.newStreamsMember(g, "m2", subtopology("0", t), subtopology("0", t))
		m.join()
		r.Note("none of them made the group")
		m = r.newStreamsMember(g, "m3", subtopology("0", t))
		m.join()
		m.heartbeat(func(q *kmsg.StreamsGroupHeartbeatRequest) {
			q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = []kmsg.TaskIDs{{SubtopologyID: "7", Partitions: []int32{0}}}, m.standby, m.warmup
		})
		m.heartbeat(func(q *kmsg.StreamsGroupHeartbeatRequest) {
			q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{1}}}, m.standby, m.warmup
		})
	})

	add("streams/internal-topics", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 3).name
		r.awaitStreamsTopics(g, t)
		m := r.newStreamsMember(g, "m1", countingTopology(r, t)...)
		r.Note("the first heartbeat says that the topics are missing, and has them made")
		m.join()
		m.c.describeStreamsGroups(1, g)
		r.Until("the member has tasks", func() bool { m.ping(); return countTasks(m.active) > 0 })
		r.noteInternalTopics(r.ID("app-repartition"), r.ID("app-changelog"))
		r.Note("%s", m.tasks())
		m.ack()
		m.full()
		m.c.describeStreamsGroups(1, g)
	})

	add("streams/missing-source-topics", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 2).name
		r.awaitStreamsTopics(g, t)
		late := r.ID("late")
		m := r.newStreamsMember(g, "m1", subtopology("0", t), statefulSubtopology(r, "1", late))
		m.join()
		m.ping()
		m.c.describeStreamsGroups(1, g)
		r.noteInternalTopics(r.ID("app-store-1"))
		r.awaitAssignmentInterval()
		r.newTopic("late", 3)
		r.Until("the member has 5 tasks", func() bool { m.ping(); return countTasks(m.active) == 5 })
		r.Note("%s", m.tasks())
		r.noteInternalTopics(r.ID("app-store-1"))
		m.ack()
		m.ack()
		m.c.describeStreamsGroups(1, g)
	})

	add("streams/topology-epochs", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 2).name
		u := r.newTopic("u", 2).name
		r.awaitStreamsTopics(g, t, u)
		m1 := r.newStreamsMember(g, "m1", subtopology("0", t))
		m1.topology.Epoch = 3
		m1.join()
		r.awaitAssignmentInterval()
		r.Note("another topology in the same epoch")
		m2 := r.newStreamsMember(g, "m2", subtopology("0", u))
		m2.topology.Epoch = 3
		m2.join()
		r.Note("the same topology in a later epoch")
		m2.topology = newTopology(4, subtopology("0", t))
		m2.join()
		r.Note("any topology in an earlier one: it joins, and is told so")
		m2.topology = newTopology(2, subtopology("0", u))
		m2.join()
		m2.ping()
		m1.ping()
		m1.ack()
		m2.ping()
		m1.c.describeStreamsGroups(1, g)
		m1.keepGroup(t)
		r.Note("the topology stays when all have left")
		m1.leave(-1)
		m2.leave(-1)
		m1.c.describeStreamsGroups(1, g)
		m2.topology = newTopology(4, subtopology("0", u))
		m2.join()
		m1.c.deleteGroups(2, g)
		m2.join()
	})
}
