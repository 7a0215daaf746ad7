package scenario

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The crash/ scenarios kill the server and start it again. They rely only on requests that it has acknowledged.

func init() {
	add("crash/offsets-survive", func(r *Run) {
		g, h := r.ID("g"), r.ID("h")
		t, u := r.newTopic("t", 4), r.newTopic("u", 2)
		r.awaitGroupCoordinator(g)
		r.awaitGroupCoordinator(h)
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(partitionOffset{0, baseOffset + 1, 7, "seven"},
			partitionOffset{1, baseOffset + 2, 9, "nine"}, at(2, 3), partitionOffset{3, 0, 0, "ä \x00\n\"漢字\""}))
		c.commitAs(10, nonMember(g), u.offsets(partitionOffset{0, baseOffset + 4, 1<<31 - 1, "by id"}, at(1, 5)))
		c.commitAs(2, nonMember(h), t.offsets(partitionOffset{2, baseOffset + 6, -1, "by v2"}))
		m := r.stableMembers(h, joinOptions{})[0]
		who := committer{group: h, member: m.Member, generation: m.generation}
		c.commitAs(9, who, t.offsets(partitionOffset{0, baseOffset + 7, 3, "a member's"}, partitionOffset{1, baseOffset + 8, 3, "another"}))
		r.Note("overwritten: by a lower offset, by a version without epochs, by topic id")
		c.commitAs(8, nonMember(g), t.offsets(partitionOffset{0, baseOffset, 3, "backwards"}))
		c.commitAs(5, nonMember(g), t.offsets(partitionOffset{1, baseOffset + 9, 4, "v5 has no epoch"}))
		c.commitAs(10, who, t.offsets(at(0, 10)))
		show := func() {
			c = r.Conn("a")
			c.fetchOffsets(8, false, query(g), query(h))
			c.fetchOffsets(10, false, query(g), query(h, t.partitions(0, 1, 2, 3)))
			c.fetchOffsets(6, true, query(g, t.partitions(0, 1, 2, 3), u.partitions(0, 1)))
			c.fetchOffsets(3, false, query(g))
		}
		show()
		r.Restart(g, h)
		show()
		r.Note("and more, with a second crash right behind")
		c.commitAs(8, who, t.offsets(at(1, 11)))
		c.commitAs(8, nonMember(g), u.offsets(partitionOffset{0, baseOffset + 12, -1, "no epoch any more"}))
		c.commitAs(10, nonMember(g), t.offsets(partitionOffset{2, baseOffset + 13, 8, "eight"}))
		r.Restart(g, h)
		show()
	})

	add("crash/classic-group-goes-on", func(r *Run) {
		g := r.newGroupWithOffset("g")
		ms := r.stableMembers(g, joinOptions{}, joinOptions{Protocols: []string{"range", "sticky"}},
			joinOptions{Instance: "i3"}, joinOptions{})
		m1, m2, m3, m4 := ms[0], ms[1], ms[2], ms[3]
		m1.commit(11)
		r.Conn("c").describeGroups(5, g)
		r.Restart(g)
		reconnectMembers(ms...)
		r.Note("members, leader, generation and assignments are what they were")
		r.Conn("c").describeGroups(5, g)
		for _, m := range ms {
			m.heartbeat()
		}
		awaitSync(m2.sync())
		awaitSync(m3.sync())
		r.Note("a follower that joins again with what it said before begins no rebalance")
		m4.awaitJoin(m4.join())
		m2.commit(12)
		r.Note("others are still none of them")
		m1.c.heartbeat(4, g, m1.Member, "", m1.generation-1)
		m1.c.heartbeat(4, g, m1.Member, "", m1.generation+1)
		m1.c.heartbeat(4, g, "nobody", "", m1.generation)
		m1.c.heartbeat(4, g, "nobody", "i3", m1.generation)
		m1.c.commitOffset(8, g, m1.Member, m1.generation-1, keeperTopic, 0, 13)
		m1.c.commitOffset(8, g, "", -1, keeperTopic, 0, 14)
		m1.c.fetchAllOffsets(g, false)
		r.Note("the next generation, and the next crash")
		r.rejoinAll(ms...)
		syncAll(ms...)
		r.Restart(g)
		reconnectMembers(ms...)
		for _, m := range ms {
			m.heartbeat()
			m.c.heartbeat(4, g, m.Member, m.Instance, 2)
		}
		m5 := r.newClassicMember(g, "m5", joinOptions{})
		f := m5.joinWithID()
		r.awaitGroupState(g, "PreparingRebalance", 5)
		m2.heartbeat()
		completeJoin(m5, f, ms...)
		syncAll(append(ms, m5)...)
		r.Conn("c").describeGroups(5, g)
	})

	add("crash/rebalance-begun", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g, joinOptions{}, joinOptions{})
		m1, m2 := members[0], members[1]
		m3 := r.newClassicMember(g, "m3", joinOptions{})
		m3.joinWithID()
		r.awaitGroupState(g, "PreparingRebalance", 3)
		m1.join()
		m2.heartbeat()
		r.Restart(g)
		reconnectMembers(m1, m2, m3)
		r.Note("the generation that was is still the last one; m3 was never in one")
		r.Conn("c").describeGroups(5, g)
		m1.heartbeat()
		m2.heartbeat()
		awaitSync(m2.sync())
		m2.commit(11)
		m3.generation = m1.generation
		m3.heartbeat()
		awaitSync(m3.sync())
		m3.awaitJoin(m3.join())
		r.Note("it starts over")
		m3 = m3.restarted("m3 again")
		f := m3.joinWithID()
		r.awaitGroupState(g, "PreparingRebalance", 3)
		m1.heartbeat()
		completeJoin(m3, f, m1, m2)
		syncAll(m1, m2, m3)
		r.Restart(g)
		reconnectMembers(m1, m2, m3)
		for _, m := range []*classicMember{m1, m2, m3} {
			m.heartbeat()
			awaitSync(m.sync())
		}
		r.Conn("c").describeGroups(5, g)
	})

	add("crash/static-members", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g, joinOptions{Instance: "i1"}, joinOptions{Instance: "i2"}, joinOptions{})
		m1, old2, m3 := members[0], members[1], members[2]
		m2 := old2.restarted("m2 again")
		m2.awaitJoin(m2.join())
		r.Restart(g)
		reconnectMembers(m1, old2, m2, m3)
		r.Note("the member before is fenced, the one that took its place is not")
		fenced := func(m *classicMember) {
			m.heartbeat()
			awaitSync(m.sync())
			m.commit(11)
			m.awaitJoin(m.join())
			m.c.leaveGroup(5, g, m.leaver())
		}
		fenced(old2)
		m2.heartbeat()
		awaitSync(m2.sync())
		m2.commit(12)
		m1.heartbeat()
		m3.heartbeat()
		r.Note("one more takes a place, the leader's")
		old1 := m1
		m1 = m1.restarted("m1 again")
		m1.awaitJoin(m1.join())
		awaitSync(m1.sync())
		r.Restart(g)
		reconnectMembers(old1, m1, old2, m2, m3)
		fenced(old1)
		fenced(old2)
		for _, m := range []*classicMember{m1, m2, m3} {
			m.heartbeat()
		}
		r.Conn("c").describeGroups(5, g)
		r.Note("out by the instance id, which is free then")
		r.Conn("c").leaveGroup(5, g, leaver{"", "i2", ""})
		m2.heartbeat()
		r.rejoinAll(m1, m3)
		syncAll(m1, m3)
		r.Restart(g)
		reconnectMembers(m1, m2, m3)
		m2.heartbeat()
		m3.heartbeat()
		m2 = m2.restarted("m2 at last")
		f := m2.join()
		r.awaitGroupState(g, "PreparingRebalance", 3)
		completeJoin(m2, f, m1, m3)
	})

	add("crash/deleted-and-expired", func(r *Run) {
		t := r.newTopic("t", 3)
		names := []string{"gone", "anew", "some", "last", "expired", "soon"}
		id := map[string]string{}
		var groups []string
		for _, n := range names {
			id[n] = r.ID(n)
			groups = append(groups, id[n])
			r.awaitGroupCoordinator(id[n])
		}
		c := r.Conn("a")
		for _, n := range names[:4] {
			c.commitAs(8, nonMember(id[n]), t.offsets(at(0, 1), at(1, 2)))
		}
		m := r.stableMembers(id["gone"], joinOptions{})[0]
		m.c.leaveGroup(5, m.Group, m.leaver())
		for _, n := range names[4:] {
			c.commitAs(3, committer{group: id[n], generation: -1, retention: time.Hour}, t.offsets(at(1, 3)))
		}
		c.commitAs(3, committer{group: id["expired"], generation: -1, retention: 300 * time.Millisecond}, t.offsets(at(0, 4)))
		r.Until("an offset has expired", func() bool { return c.offsetIs(id["expired"], t, 0, -1) })
		c.deleteOffsets(id["last"], t.partitions(0, 1))
		r.Until("a group went with its last offset", func() bool {
			return c.describeGroups(6, id["last"]).Groups[0].ErrorCode == kerr.GroupIDNotFound.Code
		})
		c.deleteOffsets(id["some"], t.partitions(0))
		c.deleteGroups(2, id["gone"], id["anew"])
		c.commitAs(8, nonMember(id["anew"]), t.offsets(at(2, 5)))
		c.commitAs(3, committer{group: id["soon"], generation: -1, retention: 4 * time.Second}, t.offsets(at(0, 6)))
		r.Restart(groups...)
		c = r.Conn("a")
		r.Until("what was to expire has", func() bool { return c.offsetIs(id["soon"], t, 0, -1) })
		show := func() {
			c = r.Conn("a")
			for _, n := range names {
				c.fetchOffsets(8, false, query(id[n], t.partitions(0, 1, 2)))
			}
			c.describeGroups(6, groups...)
			r.awaitLists()
			c.noteGroups(5, nil, nil)
		}
		show()
		r.Restart(groups...)
		show()
		r.Note("a deleted group begins anew")
		m.c = m.c.reopen()
		m.heartbeat()
		c.joinAloneV3(m.Group, "m")
	})

	add("crash/consumer-group-goes-on", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 6)
		r.awaitTopicsKnown(g, 6, t.name)
		m1, m2, m3 := r.newConsumer(g, "m1"), r.newConsumer(g, "m2"), r.newConsumer(g, "m3")
		ms := []*consumer{m1, m2, m3}
		for i, m := range ms {
			m.assignor = "range"
			if i > 0 {
				r.awaitAssignmentInterval()
			}
			m.join(t.name)
		}
		r.awaitAssignment(4, 6, ms...)
		m1.commit(9, 4, t, 0, 10)
		m3.commit(10, 4, t, 5, 15)
		r.Conn("a").describeConsumerGroups(1, g)
		r.Restart(g)
		reconnectConsumers(ms...)
		r.Note("members, epochs and assignments are what they were")
		for _, m := range ms {
			m.ping()
		}
		r.Conn("a").describeConsumerGroups(1, g)
		for _, m := range ms {
			m.fullHeartbeat()
		}
		m2.commit(9, 4, t, 2, 12)
		m2.commit(9, 5, t, 2, 13)
		m3.commit(10, 4, t, 4, 14)
		(&consumer{c: m1.c, group: g, id: "nobody"}).commit(9, 4, t, 0, 16)
		m1.c.fetchAsMember(9, g, &m1.id, 4, t, 0)
		m1.c.fetchAsMember(9, g, &m1.id, 3, t, 0)
		m1.c.fetchAsMember(10, g, nil, -1, t, 5)
		m1.epoch = 5
		m1.ping()
		m1.epoch = 4
		r.newConsumer(g, "m9").heartbeat(func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = 4 })
		r.Note("one leaves, and the next crash comes at once")
		m3.leave(-1)
		r.Restart(g)
		reconnectConsumers(m1, m2)
		r.awaitAssignment(5, 6, m1, m2)
		m1.fullHeartbeat()
		m2.fullHeartbeat()
		m3.c, m3.epoch = m3.c.reopen(), 4
		m3.ping()
		r.Conn("a").describeConsumerGroups(1, g)
		m1.c.fetchAllOffsets(g, false)
	})
}
