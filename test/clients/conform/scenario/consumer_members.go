package scenario

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("consumer/rebalance-timeout", func(r *Run) {
		g := r.newCalmGroup()
		m1, m2 := g.consumer("m1", ""), g.consumer("m2", "")
		m1.timeout = 300 * time.Millisecond
		m1.join(g.t.name)
		m2.join(g.t.name)
		r.Note("the timer starts only when m1 is told to revoke")
		r.Sleep(500 * time.Millisecond)
		m1.ping()
		g.awaitMembers(1)
		g.note()
		m1.ack()
		m2.ack()
	})

	add("consumer/assignor-vote", func(r *Run) {
		g := r.newCalmGroup()
		m1, m2, m3 := g.consumer("m1", ""), g.consumer("m2", ""), g.consumer("m3", "")
		m1.assignor, m2.assignor, m3.assignor = "", "", ""
		m1.join(g.t.name)
		m2.join([]string{}...)
		m3.join([]string{}...)
		vote := func(m *consumer, assignor string) {
			m.heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.ServerAssignor = &assignor })
			g.note()
		}
		r.Note("the epoch grows only if the winner changes")
		vote(m1, "uniform")
		vote(m1, "range")
		vote(m2, "range")
		vote(m3, "uniform")
		vote(m2, "uniform")
		m1.leave(-1)
		g.note()
	})

	add("consumer/settings-of-a-group", func(r *Run) {
		g := r.newCalmGroup("consumer.assignment.interval.ms=15000")
		m1, m2 := g.consumer("m1", ""), g.consumer("m2", "")
		m1.join(g.t.name)
		r.Note("m2 joins the assignment that was computed without it")
		m2.join(g.t.name)
		g.note()
		r.configureGroup(g.id, "consumer.assignment.interval.ms=0", "consumer.heartbeat.interval.ms")
		r.Until("the default interval applies", func() bool { return m2.ping().HeartbeatIntervalMillis == 200 })
		r.awaitAssignment(3, 4, m1, m2)
		r.configureGroup(g.id, "consumer.session.timeout.ms=500", "consumer.heartbeat.interval.ms=100")
		r.Note("the new session timeout applies from a member's next heartbeat")
		r.Until("the new interval applies", func() bool { return m2.ping().HeartbeatIntervalMillis == 100 })
		r.Quiet(func() { m2.ping() })
		g.awaitMembers(1)
		g.note()
	})

	add("consumer/max-size", func(r *Run) {
		g := r.newCalmGroup()
		static := g.consumer("s1", "i1")
		r.Quiet(func() {
			static.join(g.t.name)
			for i := range 19 {
				g.consumer(fmt.Sprint("m", i), "").join([]string{}...)
			}
		})
		late := g.consumer("late", "")
		late.join(g.t.name)
		r.Note("the size is checked before the member id")
		late.epoch = 5
		late.ping()
		k := g.classic("k")
		k.awaitJoin(k.join())
		r.Note("members can join again, and a static member can be replaced")
		g.consumer("m0", "").join([]string{}...)
		static.leave(-2)
		late.join(g.t.name)
		g.consumer("s2", "i1").join(g.t.name)
	})

	add("consumer/static-member-conflicts", func(r *Run) {
		g := r.newCalmGroup()
		m1, m2 := g.stableConsumers("i1", "i2")
		twin, unknown := g.consumer("twin", "i1"), g.consumer("m1", "i9")
		twin.join(g.t.name)
		twin.epoch, unknown.epoch = 3, 3
		twin.ping()
		twin.leave(-2)
		unknown.ping()
		unknown.leave(-1)
		m1.leave(-2)
		m1.leave(-2)
		m1.epoch = 3
		m1.ack()
		m1.commit(9, 3, g.t, 0, 1)
		m1.commit(9, -2, g.t, 0, 2)
		r.Note("the replacement changes the subscription")
		twin.join([]string{}...)
		g.note()
		twin.ack()
		m2.ack()
		g.note()
	})

	add("consumer/static-member-leaves-while-revoking", func(r *Run) {
		g := r.newCalmGroup()
		m1, m2, m3 := g.consumer("m1", "i1"), g.consumer("m2", "i2"), g.consumer("m3", "i1")
		m1.join(g.t.name)
		m2.join(g.t.name)
		m1.ping()
		m1.leave(-2)
		m2.ack()
		g.note()
		m3.join(g.t.name)
		r.Note("the replacement may commit its partitions with any earlier epoch")
		m3.commit(9, 0, g.t, 0, 1)
		m3.commit(9, 0, g.t, 2, 2)
		g.note()
	})

	add("consumer/static-member-does-not-return", func(r *Run) {
		g := r.newCalmGroup("consumer.session.timeout.ms=1500")
		m := g.consumer("m1", "i1")
		m.join(g.t.name)
		m.leave(-2)
		g.awaitMembers(0)
		g.note()
		g.consumer("m2", "i1").join(g.t.name)
	})

	add("consumer/lost-responses", func(r *Run) {
		g := r.newCalmGroup()
		m1, m2 := g.stableConsumers("", "")
		r.Note("m1 misses the response with more partitions")
		m2.leave(-1)
		lost := *m1
		lost.ack()
		lost = *m1
		lost.ack()
		m1.fullHeartbeat()
		r.Note("m1 misses the request to revoke, and then joins again")
		m2.join(g.t.name)
		lost = *m1
		lost.ping()
		m1.ack()
		m1.join(g.t.name)
		m2.ack()
		g.note()
	})

	add("consumer/target-changes-while-revoking", func(r *Run) {
		g := r.newCalmGroup()
		m1, m2 := g.consumer("m1", ""), g.consumer("m2", "")
		m1.join(g.t.name)
		m2.join(g.t.name)
		m1.ping()
		m2.leave(-1)
		r.Note("m1 must still revoke before it gets the partitions back")
		m1.ping()
		g.note()
		m1.ack()
		m1.commit(9, 2, g.t, 0, 1)
		m1.commit(9, 2, g.t, 3, 2)
	})

	add("consumer/subscription-changes", func(r *Run) {
		g := r.newCalmGroup("consumer.assignment.interval.ms=15000")
		m := g.consumer("m1", "")
		m.join(g.t.name)
		r.Note("a member revokes an unsubscribed topic before the next assignment is due")
		m.subscribe()
		g.note()
		m.ack()
		g.note()
		m.subscribe(g.t.name)
		g.note()
	})

	add("consumer/topic-deleted-and-recreated", func(r *Run) {
		g := r.newCalmGroup()
		m := g.consumer("m1", "")
		m.join(g.t.name)
		m.commit(10, m.epoch, g.t, 0, 1)
		r.deleteTopic(g.t)
		r.awaitAssignment(3, 0, m)
		g.note()
		again := r.newTopic("t", 2)
		r.awaitAssignment(4, 2, m)
		r.Note("the topic has a new id: %t", m.owned[0].TopicID == again.id)
		m.commit(10, m.epoch, g.t, 1, 2)
		m.c.fetchAsMember(9, g.id, &m.id, m.epoch, again, 0)
	})

	add("consumer/regex-changes", func(r *Run) {
		g := r.newCalmGroup()
		u := r.newTopic("tu", 1)
		r.awaitTopicsKnown(g.id, 1, u.name)
		m := g.consumer("m1", "")
		r.Note("an expression must match the whole name")
		m.subscribeRegex(r.ID("t"))
		r.awaitAssignment(3, 4, m)
		m.subscribeRegex("[")
		m.subscribe(u.name)
		r.awaitAssignment(4, 5, m)
		m.c.deleteOffsets(g.id, g.t.partitions(0), u.partitions(0))
		m.subscribeRegex("")
		m.ack()
		g.note()
		r.Note("the group has no expression left, so it resolves the next one at once")
		m.subscribeRegex("(?i)" + r.ID(`T\w?`))
		r.awaitAssignment(6, 5, m)
		m.c.describeConsumerGroups(1, g.id)
	})

	add("consumer/regex-matches-nothing", func(r *Run) {
		g := r.newCalmGroup()
		m := g.consumer("m1", "")
		m.join(g.t.name)
		m.subscribeRegex(r.ID("nothing.*"))
		r.Sleep(200 * time.Millisecond)
		m.ack()
		g.note()
	})

	add("consumer/second-regex-waits", func(r *Run) {
		g := r.newCalmGroup()
		m1, m2 := g.consumer("m1", ""), g.consumer("m2", "")
		m1.subscribeRegex(r.ID("t"))
		r.awaitAssignment(3, 4, m1)
		r.Note("a group resolves its expressions at most every 10 s")
		m2.subscribeRegex(r.ID("t.*"))
		r.Sleep(200 * time.Millisecond)
		m2.ack()
		g.note()
		m1.leave(-1)
		r.awaitAssignment(5, 4, m2)
	})
}
