package scenario

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("streams/revocation-comes-first", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 4).name
		r.awaitStreamsTopics(g, t)
		m1, m2 := r.newStreamsMember(g, "m1", subtopology("0", t)), r.newStreamsMember(g, "m2", subtopology("0", t))
		m1.join()
		r.Note("too soon for another assignment")
		m2.join()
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
}
