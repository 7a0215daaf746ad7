package scenario

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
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
		r.Note("m2 leaves, and m1 gets everything")
		m2.leave(-1)
		r.Until("m1 has all tasks", func() bool { m1.ack(); return countTasks(m1.active) == 4 })
		r.Note("epoch +%d", m1.epoch-e)
		r.Conn("a").noteGroupTypes("all", nil, nil)
	})
}
