package scenario

import (
	"fmt"
	"time"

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

	add("streams/revocation-comes-first", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 4).name
		r.awaitStreamsTopics(g, t)
		m1, m2 := r.newStreamsMember(g, "m1", subtopology("0", t)), r.newStreamsMember(g, "m2", subtopology("0", t))
		r.Quiet(func() { r.setGroupSetting(g, "streams.assignment.interval.ms", "15000") })
		m1.join()
		r.Note("too soon for another assignment")
		m2.join()
		r.Quiet(func() { r.setGroupSetting(g, "streams.assignment.interval.ms", "1000") })
		r.awaitAssignmentInterval()
		m2.ping()
		r.Note("m1 is told to revoke")
		before := m1.active
		m1.ping()
		r.Note("m2 gets nothing while m1 has not said that it did")
		m2.ping()
		m1.ping()
		m1.heartbeat(func(q *kmsg.StreamsGroupHeartbeatRequest) {
			q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = before, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		})
		m2.ping()
		r.Conn("a").describeStreamsGroups(1, g)
		r.Note("m1 has revoked")
		m1.ack()
		m2.ping()
		m2.ping()
		r.Note("m1 missed the last response and says so again")
		m1.epoch--
		m1.ack()
		r.Note("which it may not if it still had what was revoked")
		m1.epoch--
		m1.heartbeat(func(q *kmsg.StreamsGroupHeartbeatRequest) {
			q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = before, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		})
		r.Conn("a").describeStreamsGroups(1, g)
	})

	add("streams/standby-tasks", func(r *Run) {
		r.hidesEpochs = true // the setting may apply before or after the first member joins
		g := r.ID("g")
		t := r.newTopic("t", 4).name
		r.awaitStreamsTopics(g, t)
		r.setGroupSetting(g, "streams.num.standby.replicas", "1")
		m1, m2, m3 := r.newStreamsMember(g, "m1", statefulSubtopology(r, "0", t)), r.newStreamsMember(g, "m2", statefulSubtopology(r, "0", t)), r.newStreamsMember(g, "m3", statefulSubtopology(r, "0", t))
		r.Quiet(func() { m1.join() })
		r.Until("m1 has all tasks", func() bool { m1.ack(); return countTasks(m1.active) == 4 })
		r.Note("alone it has no standby tasks")
		m1.ack()
		m1.full()
		r.Note("another process")
		e := m1.epoch
		r.awaitAssignmentInterval()
		m2.join()
		r.awaitTasks(e+1, 4, 4, m1, m2)
		r.Note("a second member of that process")
		m3.process = m2.process
		r.awaitAssignmentInterval()
		r.Quiet(func() { m3.join() })
		r.Until("all are in the next epoch", func() bool {
			for _, m := range []*streamsMember{m1, m2, m3} {
				m.ack()
			}
			return m1.epoch >= e+2 && m2.epoch == m1.epoch && m3.epoch == m1.epoch && countTasks(m1.active)+countTasks(m2.active)+countTasks(m3.active) == 4 &&
				countTasks(m1.standby)+countTasks(m2.standby)+countTasks(m3.standby) == 4
		})
		both := map[string]int{}
		for _, m := range []*streamsMember{m2, m3} {
			for _, ts := range [][]kmsg.TaskIDs{m.active, m.standby} {
				for _, x := range ts {
					for _, p := range x.Partitions {
						both[fmt.Sprint(x.SubtopologyID, p)]++
					}
				}
			}
		}
		twice := 0
		for _, n := range both {
			if n > 1 {
				twice++
			}
		}
		r.Note("active tasks: m1 %d, the other process %d; tasks that it has twice: %d", countTasks(m1.active), countTasks(m2.active)+countTasks(m3.active), twice)
	})

	add("streams/timeouts", func(r *Run) {
		g := r.ID("g")
		r.Quiet(func() { r.setGroupSetting(g, "streams.session.timeout.ms", "5000") })
		t := r.newTopic("t", 4).name
		r.awaitStreamsTopics(g, t)
		m1, m2 := r.newStreamsMember(g, "m1", subtopology("0", t)), r.newStreamsMember(g, "m2", subtopology("0", t))
		m1.join()
		r.awaitAssignmentInterval()
		m2.join()
		r.awaitTasks(3, 4, 0, m1, m2)
		r.Note("m2 falls silent; its session times out")
		r.Quiet(func() {
			for range 10 {
				time.Sleep(200 * time.Millisecond)
				m1.ping()
			}
		})
		r.Note("after half of it m1 is in epoch %d with %d tasks", m1.epoch, countTasks(m1.active))
		r.awaitTasks(4, 4, 0, m1)
		m2.ping()
		r.Note("m1 heartbeats, but does not revoke; its rebalance timeout is 2 s")
		r.awaitAssignmentInterval()
		m1.timeout = 2 * time.Second
		m1.full()
		r.awaitAssignmentInterval()
		m2.join()
		r.Until("m1 is out", func() bool { time.Sleep(100 * time.Millisecond); m2.ping(); return m1.ping().ErrorCode != 0 })
		m1.ping()
		r.Until("m2 has all", func() bool { m2.ack(); return countTasks(m2.active) == 4 })
		r.Conn("a").describeStreamsGroups(1, g)
	})

	add("streams/static-member-returns", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 4).name
		r.awaitStreamsTopics(g, t)
		m1, m2 := r.newStreamsMember(g, "m1", subtopology("0", t)), r.newStreamsMember(g, "m2", subtopology("0", t))
		m1.instance, m2.instance = "i1", "i2"
		m1.join()
		r.awaitAssignmentInterval()
		m2.join()
		r.awaitTasks(3, 4, 0, m1, m2)
		r.Note("its instance id is taken while it is there")
		m3 := r.newStreamsMember(g, "m3", subtopology("0", t))
		m3.instance, m3.process = "i1", m1.process
		m3.join()
		r.Note("m1 leaves for a while: nothing moves")
		m1.leave(-2)
		r.awaitAssignmentInterval()
		m2.ack()
		r.Conn("a").describeStreamsGroups(1, g)
		r.Note("its instance id comes back with another member id and gets the same tasks")
		m3.join()
		m3.ack()
		m2.ack()
		r.Note("the old member id is gone")
		m1.epoch = 3
		m1.ping()
		m1.instance = ""
		m1.ping()
		r.Note("an instance id that nobody has")
		m1.instance = "i9"
		m1.ping()
		m1.leave(-2)
		r.Note("from another process: the group's epoch goes up")
		m3.leave(-2)
		m4 := r.newStreamsMember(g, "m4", subtopology("0", t))
		m4.instance = "i1"
		r.awaitAssignmentInterval()
		m4.join()
		r.awaitTasks(4, 4, 0, m4, m2)
		r.Note("leaving for good moves them")
		m4.leave(-1)
		r.awaitAssignmentInterval()
		m2.ack()
		m2.ack()
	})

	add("streams/fencing", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 2).name
		r.awaitStreamsTopics(g, t)
		m1, m2 := r.newStreamsMember(g, "m1", subtopology("0", t)), r.newStreamsMember(g, "m2", subtopology("0", t))
		m1.join()
		r.awaitAssignmentInterval()
		r.Quiet(func() { m2.join() })
		r.awaitTasks(3, 2, 0, m1, m2)
		at := func(what string, m *streamsMember, epoch int32) {
			r.Note("%s", what)
			was := m.epoch
			m.epoch = epoch
			m.ping()
			m.epoch = was
		}
		at("an epoch to come", m1, 4)
		at("the previous epoch, without owned tasks", m1, 2)
		at("an epoch long past", m2, 1)
		at("a member id that nobody has", r.newStreamsMember(g, "m9"), 3)
		at("a member id that nobody has leaves", r.newStreamsMember(g, "m9"), -1)
		r.Note("the previous epoch, with the task that it has")
		m1.epoch = 2
		m1.ack()
		r.Note("the previous epoch, with a task that it has not")
		m1.heartbeat(func(q *kmsg.StreamsGroupHeartbeatRequest) {
			q.MemberEpoch = 2
			q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{0, 1}}}, m1.standby, m1.warmup
		})
		r.Note("a fenced member starts over from epoch 0, and keeps its task: the group's epoch stays")
		m1.join()
		m2.ack()
	})

	add("streams/commit-and-fetch-with-epochs", func(r *Run) {
		g, x := r.ID("g"), r.ID("x")
		t, other := r.newTopic("t", 4), r.newTopic("other", 1)
		r.awaitStreamsTopics(g, t.name)
		r.awaitProducerIDs(x)
		m1, m2 := r.newStreamsMember(g, "m1", subtopology("0", t.name)), r.newStreamsMember(g, "m2", subtopology("0", t.name))
		m1.join()
		r.awaitAssignmentInterval()
		r.Quiet(func() { m2.join() })
		r.awaitTasks(3, 4, 0, m1, m2)
		r.Note("m1 has tasks 0 and 1 since epoch 2, m2 has 2 and 3 since epoch 3")
		who := func(m *streamsMember, epoch int32) committer {
			return committer{group: g, member: m.id, generation: epoch}
		}
		nobody := committer{group: g, member: "nobody", generation: 3}
		for _, v := range []int16{8, 9, 10} {
			r.Note("OffsetCommit v%d", v)
			r.keepAlive(m1, m2)
			c := m1.c
			c.commitAs(v, who(m1, 3), t.offsets(at(0, 10)))
			c.commitAs(v, who(m1, 3), t.offsets(at(3, 11)), other.offsets(at(0, 11)))
			c.commitAs(v, who(m1, 4), t.offsets(at(0, 12)))
			c.commitAs(v, who(m1, 2), t.offsets(at(0, 13)))
			c.commitAs(v, who(m1, 1), t.offsets(at(0, 14)))
			c.commitAs(v, who(m1, 2), t.offsets(at(1, 15), at(3, 15)), other.offsets(at(0, 15)))
			c.commitAs(v, who(m2, 2), t.offsets(at(3, 16)))
			c.commitAs(v, who(m1, -1), t.offsets(at(0, 17)))
			c.commitAs(v, nobody, t.offsets(at(0, 18)))
			c.commitAs(v, nonMember(g), t.offsets(at(0, 19)))
		}
		for _, v := range []int16{8, 9, 10} {
			r.Note("OffsetFetch v%d", v)
			r.keepAlive(m1, m2)
			m1.c.fetchAsMember(v, g, &m1.id, 3, t, 0)
			m1.c.fetchAsMember(v, g, &m1.id, 2, t, 0)
			m1.c.fetchAsMember(v, g, &m1.id, 4, t, 0)
			m1.c.fetchAsMember(v, g, new("nobody"), 3, t, 0)
			m1.c.fetchAsMember(v, g, nil, -1, t, 3)
		}
		r.Note("in transactions")
		p := m1.c.newProducer(5, x, time.Minute, "pid")
		for _, v := range []int16{3, 5} {
			r.keepAlive(m1, m2)
			if v == 3 {
				p.addOffsets(3, g)
			}
			p.commit(v, who(m1, 3), t.offsets(at(0, 20)))
			p.commit(v, who(m1, 4), t.offsets(at(0, 21)))
			p.commit(v, who(m1, 2), t.offsets(at(0, 22)))
			p.commit(v, who(m1, 2), t.offsets(at(1, 23), at(3, 23)))
			p.commit(v, who(m1, 1), t.offsets(at(0, 24)))
			p.commit(v, nobody, t.offsets(at(0, 25)))
			p.commit(v, nonMember(g), t.offsets(at(2, 26)))
			p.end(v, true)
			p.awaitCompletion()
			if v == 3 {
				p = m1.c.newProducer(5, x, time.Minute, "pid")
			}
		}
		m1.c.fetchOffsets(8, true, query(g))
	})

	add("streams/shutdown-application", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 2).name
		r.awaitStreamsTopics(g, t)
		m1, m2, m3 := r.newStreamsMember(g, "m1", subtopology("0", t)), r.newStreamsMember(g, "m2", subtopology("0", t)), r.newStreamsMember(g, "m3", subtopology("0", t))
		m1.join()
		r.awaitAssignmentInterval()
		r.Quiet(func() { m2.join() })
		r.awaitTasks(3, 2, 0, m1, m2)
		m1.keepGroup(t)
		r.Note("m1 asks everybody to shut down")
		m1.heartbeat(func(q *kmsg.StreamsGroupHeartbeatRequest) { q.ShutdownApplication = true })
		m2.ping()
		m2.ping()
		m1.leave(-1)
		r.Note("who comes is told, too")
		r.awaitAssignmentInterval()
		m3.join()
		m2.leave(-1)
		m3.leave(-1)
		r.Note("until the group has been empty")
		r.awaitAssignmentInterval()
		m3.join()
		r.Note("on leaving")
		m3.heartbeat(func(q *kmsg.StreamsGroupHeartbeatRequest) { q.MemberEpoch, q.ShutdownApplication = -1, true })
		r.awaitAssignmentInterval()
		m1.join()
	})

	add("streams/endpoints", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 4).name
		r.awaitStreamsTopics(g, t)
		m1, m2 := r.newStreamsMember(g, "m1", subtopology("0", t)), r.newStreamsMember(g, "m2", subtopology("0", t))
		m1.host = "host-1"
		m1.join()
		m1.ping()
		r.awaitAssignmentInterval()
		m2.join()
		m1.ping()
		m1.ack()
		m1.ping()
		m2.ping()
		m2.ping()
		r.Note("m2 gets an endpoint later")
		r.awaitAssignmentInterval()
		m2.host = "host-2"
		m2.full()
		m1.ping()
		m2.ping()
		r.Note("a client that never says what it has seen is told each time")
		m1.seen = -1
		m1.ping()
		m1.seen = 100
		m1.ping()
		m1.c.describeStreamsGroups(1, g)
	})

	add("streams/describe-list-delete", func(r *Run) {
		g, empty, classic, consumer, waiting := r.ID("g"), r.ID("empty"), r.ID("classic"), r.ID("consumer"), r.ID("waiting")
		t := r.newTopic("t", 3)
		for _, x := range []string{empty, classic, consumer, waiting} {
			r.awaitGroupCoordinator(x)
		}
		r.awaitStreamsTopics(g, t.name)
		c := r.Conn("a")
		m := r.newStreamsMember(g, "m1", subtopology("0", t.name))
		m.join()
		r.awaitAssignmentInterval()
		m.heartbeat(func(q *kmsg.StreamsGroupHeartbeatRequest) {
			q.RackID = new("rack-1")
			q.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: "a"}}
		})
		r.Quiet(func() {
			e := r.newStreamsMember(empty, "e", subtopology("0", t.name))
			e.join()
			e.c.commitAs(9, committer{group: empty, member: e.id, generation: e.epoch}, t.offsets(at(0, 1)))
			e.leave(-1)
			r.newStreamsMember(waiting, "w", subtopology("0", r.ID("nowhere"))).join()
			c.joinAlone(classic, "k")
			k := r.newConsumer(consumer, "kip")
			k.join(t.name)
		})
		c.describeStreamsGroups(0, g, empty)
		c.describeStreamsGroups(1, waiting, classic, consumer, r.ID("none"), "")
		r.Note("other kinds of description")
		c.describeGroups(5, g)
		c.describeGroups(6, g)
		c.describeConsumerGroups(1, g)
		c.noteGroupTypes("all", nil, nil)
		c.noteGroupTypes("streams", []string{"streams"}, nil)
		c.noteGroupTypes("Streams, empty", []string{"Streams"}, []string{"Empty"})
		c.noteGroupTypes("NotReady", nil, []string{"NotReady"})
		c.noteGroupTypes("not_ready", nil, []string{"not_ready"})
		r.Note("deleting")
		c.deleteGroups(2, g, empty, waiting)
		c.describeStreamsGroups(1, empty)
		c.deleteOffsets(g, t.partitions(0))
		m.c.commitAs(9, committer{group: g, member: m.id, generation: m.epoch}, t.offsets(at(0, 1), at(1, 1)))
		c.deleteOffsets(g, t.partitions(0))
		m.leave(-1)
		c.deleteOffsets(g, t.partitions(0))
		c.fetchOffsets(8, false, query(g))
		c.deleteGroups(2, g)
		c.fetchOffsets(8, false, query(g))
	})

	add("streams/crash/goes-on", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 4)
		r.awaitStreamsTopics(g, t.name)
		m1, m2 := r.newStreamsMember(g, "m1", statefulSubtopology(r, "0", t.name)), r.newStreamsMember(g, "m2", statefulSubtopology(r, "0", t.name))
		m1.instance, m1.host = "i1", "host-1"
		r.Quiet(func() { m1.join() })
		r.Until("m1 has all tasks", func() bool { m1.ack(); return countTasks(m1.active) == 4 })
		e := m1.epoch
		r.awaitAssignmentInterval()
		r.Quiet(func() { m2.join() })
		r.awaitTasks(e+1, 4, 0, m1, m2)
		m1.c.commitAs(9, committer{group: g, member: m1.id, generation: m1.epoch}, t.offsets(at(0, 1)))
		r.Restart(g)
		m1.c, m2.c = m1.c.reopen(), m2.c.reopen()
		r.Note("members, epochs, tasks and the topology are what they were")
		var n1, n2 *kmsg.StreamsGroupHeartbeatResponse
		r.Quiet(func() { n1, n2 = m1.ping(), m2.ping() })
		r.Note("m1: %s, epoch +%d; m2: %s, epoch +%d", showCode(n1.ErrorCode), m1.epoch-e, showCode(n2.ErrorCode), m2.epoch-e)
		r.Note("m1: %s; m2: %s", m1.tasks(), m2.tasks())
		m2.c.commitAs(9, committer{group: g, member: m2.id, generation: m2.epoch}, t.offsets(at(2, 2), at(0, 2)))
		m2.c.commitAs(9, committer{group: g, member: m2.id, generation: m2.epoch - 1}, t.offsets(at(2, 3)))
		m1.c.fetchOffsets(8, false, query(g))
		m1.seen, m2.seen = 0, 0 // the epoch of endpoints starts again only if the broker has restarted, too
		r.Note("m2 leaves, and m1 gets everything")
		m2.leave(-1)
		r.Until("m1 has all tasks", func() bool { m1.ack(); return countTasks(m1.active) == 4 })
		r.Note("epoch +%d", m1.epoch-e)
		r.Conn("a").noteGroupTypes("all", nil, nil)
	})
}
