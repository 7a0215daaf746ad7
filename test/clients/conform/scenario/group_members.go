package scenario

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("group/heartbeat-in-every-state", func(r *Run) {
		g := r.newGroupWithOffset("g")
		c := r.Conn("c")
		r.Note("empty, and no group")
		for v := int16(0); v <= 4; v++ {
			c.heartbeat(v, g, "nobody", "", 0)
			c.heartbeat(v, g, "", "", -1)
			c.heartbeat(v, r.ID("no such group"), "nobody", "", 1)
			c.heartbeat(v, "", "nobody", "", 1)
		}
		members := r.stableMembers(g, joinOptions{}, joinOptions{Instance: "i2"})
		m1, m2 := members[0], members[1]
		faults := func(m *classicMember) {
			for v := int16(0); v <= 4; v++ {
				r.Note("v%d", v)
				c.heartbeat(v, g, m.Member, m.Instance, m.generation)
				c.heartbeat(v, g, m.Member, m.Instance, m.generation+1)
				c.heartbeat(v, g, m.Member, m.Instance, m.generation-1)
				c.heartbeat(v, g, m.Member, m.Instance, -1)
				c.heartbeat(v, g, "nobody", "", m.generation)
				c.heartbeat(v, g, "", "", -1)
			}
			r.Note("instance ids")
			c.heartbeat(3, g, m.Member, "", m.generation)
			c.heartbeat(3, g, m.Member, "i9", m.generation)
			c.heartbeat(3, g, "nobody", "i2", m.generation)
			c.heartbeat(3, g, m1.Member, "i2", m.generation)
			c.heartbeat(3, g, "", "i2", m.generation)
			c.heartbeat(3, g, "nobody", "i2", 99)
		}
		r.Note("stable")
		faults(m1)
		faults(m2)
		r.Note("preparing")
		f := m1.join()
		r.awaitGroupState(g, "PreparingRebalance", 2)
		faults(m2)
		m2.awaitJoin(m2.join())
		m1.awaitJoin(f)
		r.Note("completing")
		faults(m1)
		faults(m2)
		r.Note("empty")
		m1.c.leaveGroup(4, g, m1.leaver(), m2.leaver())
		r.awaitGroupState(g, "Empty", 0)
		m1.heartbeat()
		m2.heartbeat()
	})

	add("group/leave-every-version", func(r *Run) {
		c := r.Conn("c")
		for v := int16(0); v <= 5; v++ {
			r.Note("v%d", v)
			g := r.newGroupWithOffset(fmt.Sprintf("g%d", v))
			c.leaveGroup(v, g, leaver{"nobody", "", ""})
			c.leaveGroup(v, r.ID("no such group"), leaver{"nobody", "", ""})
			c.leaveGroup(v, "", leaver{"nobody", "", ""})
			m := r.newClassicMember(g, fmt.Sprintf("m%d", v), joinOptions{})
			r.stabilize(m)
			c.leaveGroup(v, g, leaver{"nobody", "", ""})
			c.leaveGroup(v, g, leaver{"", "", ""})
			m.heartbeat()
			c.leaveGroup(v, g, leaver{m.Member, "", "because"})
			r.awaitGroupState(g, "Empty", 0)
			m.heartbeat()
			c.leaveGroup(v, g, m.leaver())
			if v >= 3 {
				c.leaveGroup(v, g)
			}
		}
	})

	add("group/static-follower-restarts", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g, joinOptions{}, joinOptions{Instance: "i2"})
		m1, old := members[0], members[1]
		m2 := old.restarted("m2 again")
		m2.awaitJoin(m2.join())
		m1.heartbeat()
		awaitSync(m2.sync())
		m2.heartbeat()
		m2.commit(7)
		r.Note("the old id is fenced")
		old.heartbeat()
		old.c.heartbeat(2, g, old.Member, "i2", old.generation)
		awaitSync(old.sync())
		awaitSync(old.c.Send(2, old.syncRequest()))
		old.commit(8)
		old.c.leaveGroup(3, g, old.leaver())
		old.awaitJoin(old.join())
		old.generation = 77
		old.heartbeat()
		r.Note("without its instance id it is merely unknown")
		old.Instance, old.generation = "", m1.generation
		old.heartbeat()
		awaitSync(old.sync())
		old.commit(8)
		old.c.leaveGroup(3, g, old.leaver())
		old.awaitJoin(old.join())
		r.Note("the new one is untouched")
		m2.awaitJoin(m2.join())
		m2.heartbeat()
		m1.c.describeGroups(5, g)
	})

	add("group/static-leader-restarts", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g, joinOptions{Instance: "i1"}, joinOptions{})
		m1, m2 := members[0], members[1]
		for v := int16(5); v <= 9; v++ {
			m := m1.restarted(fmt.Sprintf("m1 in v%d", v))
			m.version = v
			m.awaitJoin(m.join())
			req := m.syncRequest()
			addAssignment(req, m.Member, "not taken up")
			awaitSync(m.c.Send(min(v-2, 5), req))
			m.heartbeat()
			m1 = m
		}
		m2.heartbeat()
		r.Note("it still leads: its next join rebalances")
		f := m1.join()
		r.awaitGroupState(g, "PreparingRebalance", 2)
		completeJoin(m1, f, m2)
	})

	add("group/static-leaves-by-instance", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g, joinOptions{}, joinOptions{Instance: "i2"}, joinOptions{Instance: "i3"}, joinOptions{Instance: "i4"})
		m1, m2, m3, m4 := members[0], members[1], members[2], members[3]
		admin := r.Conn("c")
		for v := int16(3); v <= 5; v++ {
			admin.leaveGroup(v, g, leaver{"", "i9", ""})
			admin.leaveGroup(v, g, leaver{"", "", ""})
		}
		m1.heartbeat()
		admin.leaveGroup(3, g, leaver{"", "i2", ""})
		m1.heartbeat()
		m2.heartbeat()
		r.rejoinAll(m1, m3, m4)
		syncAll(m1, m3, m4)
		r.Note("by both ids, and by the member id only")
		admin.leaveGroup(5, g, leaver{m3.Member, "i3", "restarting"})
		admin.leaveGroup(4, g, leaver{m4.Member, "", ""})
		m1.awaitJoin(m1.join())
		syncAll(m1)
		r.Note("the instance id is free again")
		m3 = m3.restarted("m3 again")
		f := m3.join()
		r.awaitGroupState(g, "PreparingRebalance", 2)
		completeJoin(m3, f, m1)
	})

	add("group/static-closes-then-expires", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g, joinOptions{}, joinOptions{Instance: "i2", Session: 2 * time.Second})
		m1, m2 := members[0], members[1]
		start := time.Now()
		m2.heartbeat()
		m2.c.Close()
		m1.heartbeat()
		m1.c.describeGroups(5, g)
		r.Until("a rebalance begins", func() bool { return m1.heartbeat() == kerr.RebalanceInProgress.Code })
		r.noteDuration("its session", start, 1900*time.Millisecond, 8*time.Second)
		m2 = m2.restarted("m2 again")
		f := m2.join()
		r.awaitGroupState(g, "PreparingRebalance", 2)
		completeJoin(m2, f, m1)
	})

	add("group/pending-member-expires", func(r *Run) {
		g := r.newGroupWithOffset("g")
		m := r.stableMembers(g, joinOptions{})[0]
		p := r.newClassicMember(g, "p", joinOptions{Session: 2500 * time.Millisecond})
		p.awaitJoin(p.join())
		r.Note("a pending member is no member yet")
		m.heartbeat()
		p.generation = m.generation
		p.heartbeat()
		p.commit(5)
		awaitSync(p.sync())
		m.c.describeGroups(5, g)
		r.Note("a rebalance waits for it until its session timeout")
		f := m.join()
		f.NotePending(300 * time.Millisecond)
		m.awaitJoin(f)
		p.awaitJoin(p.join())
		syncAll(m)
		m.heartbeat()
	})

	add("group/rebalance-timeout-evicts", func(r *Run) {
		g := r.newGroupWithOffset("g")
		j := joinOptions{Rebalance: 2 * time.Second}
		members := r.stableMembers(g, j, j, j)
		m1, m2, m3 := members[0], members[1], members[2]
		m4 := r.newClassicMember(g, "m4", j)
		start := time.Now()
		f4 := m4.joinWithID()
		r.awaitGroupState(g, "PreparingRebalance", 4)
		f1 := m1.join()
		r.Note("m2 only heartbeats, m3 is silent")
		r.Until("m2 is no member any more", func() bool { return m2.heartbeat() == kerr.UnknownMemberID.Code })
		m4.awaitJoin(f4)
		m1.awaitJoin(f1)
		r.noteDuration("the rebalance", start, 1900*time.Millisecond, 8*time.Second)
		m2.heartbeat()
		m3.heartbeat()
		awaitSync(m3.sync())
		m2.awaitJoin(m2.join())
		m3.commit(9)
		syncAll(m1, m4)
		m1.c.describeGroups(5, g)
	})

	add("group/sync-timeout-evicts-follower", func(r *Run) {
		g := r.newGroupWithOffset("g")
		j := joinOptions{Rebalance: 2500 * time.Millisecond}
		members := r.stableMembers(g, j, j)
		m1, m2 := members[0], members[1]
		r.rejoinAll(m1, m2)
		r.Note("m2 heartbeats but does not sync")
		awaitSync(m1.sync(m1, m2))
		m1.c.describeGroups(5, g)
		m1.heartbeat()
		m2.heartbeat()
		r.Until("m2 is no member any more", func() bool { return m2.heartbeat() == kerr.UnknownMemberID.Code })
		m1.heartbeat()
		awaitSync(m2.sync())
		awaitSync(m1.sync(m1))
		m1.awaitJoin(m1.join())
		syncAll(m1)
		m1.heartbeat()
	})

	add("group/close-while-joining", func(r *Run) {
		g := r.newGroupWithOffset("g")
		m1 := r.stableMembers(g, joinOptions{})[0]
		m2 := r.newClassicMember(g, "m2", joinOptions{Session: 2 * time.Second})
		m2.joinWithID()
		r.awaitGroupState(g, "PreparingRebalance", 2)
		m2.c.Close()
		r.Sleep(2500 * time.Millisecond)
		r.Note("its request still counts: the session timeout runs from the end of the join on")
		m1.c.describeGroups(5, g)
		m1.awaitJoin(m1.join())
		awaitSync(m1.sync(m1, m2))
		m1.heartbeat()
		r.Until("a rebalance begins", func() bool { return m1.heartbeat() == kerr.RebalanceInProgress.Code })
		m1.awaitJoin(m1.join())
		syncAll(m1)
		m1.c.describeGroups(5, g)
	})

	add("group/session-expiry-empties", func(r *Run) {
		g := r.newGroupWithOffset("g")
		m := r.stableMembers(g, joinOptions{Session: 1500 * time.Millisecond})[0]
		start := time.Now()
		m.heartbeat()
		r.awaitGroupState(g, "Empty", 0)
		r.noteDuration("its session", start, 1400*time.Millisecond, 8*time.Second)
		m.heartbeat()
		m.commit(5)
		awaitSync(m.sync(m))
		m.c.leaveGroup(4, g, m.leaver())
		m.awaitJoin(m.join())
		m.c.describeGroups(5, g)
		r.Note("an empty group takes offsets from anyone")
		m.c.commitOffset(8, g, "", -1, keeperTopic, 0, 6)
		m.c.commitOffset(8, g, "nobody", -1, keeperTopic, 0, 7)
		m.c.commitOffset(8, g, "nobody", 2, keeperTopic, 0, 8)
		m.c.fetchAllOffsets(g, false)
		r.Note("generations go on")
		m = m.restarted("m again")
		m.Session = 30 * time.Second
		m.awaitJoin(m.joinWithID())
	})

	add("group/describe-in-every-state", func(r *Run) {
		g := r.newGroupWithOffset("g")
		c := r.Conn("c")
		both := func(what string) {
			r.Note("%s", what)
			c.describeGroups(5, g)
			c.describeGroups(6, g)
		}
		c.describeGroups(5, r.ID("no such group"))
		c.describeGroups(6, r.ID("no such group"))
		both("empty, only offsets")
		members := r.stableMembers(g, joinOptions{}, joinOptions{})
		both("stable")
		f := members[0].join()
		r.awaitGroupState(g, "PreparingRebalance", 2)
		both("preparing")
		members[1].awaitJoin(members[1].join())
		members[0].awaitJoin(f)
		both("completing")
		c.leaveGroup(4, g, members[0].leaver(), members[1].leaver())
		r.awaitGroupState(g, "Empty", 0)
		both("empty again")
		c.deleteGroups(2, g)
		both("deleted")
	})

	add("group/list-states", func(r *Run) {
		c := r.Conn("c")
		r.newGroupWithOffset("empty")
		m1 := r.newClassicMember(r.newGroupWithOffset("completing"), "m1", joinOptions{})
		m1.awaitJoin(m1.joinWithID())
		preparing := r.newGroupWithOffset("preparing")
		m2, m3 := r.newClassicMember(preparing, "m2", joinOptions{}), r.newClassicMember(preparing, "m3", joinOptions{})
		r.stabilize(m2, m3)
		m2.join()
		r.awaitGroupState(preparing, "PreparingRebalance", 2)
		r.stabilize(r.newClassicMember(r.newGroupWithOffset("stable"), "m4", joinOptions{Type: "other"}))
		for v := int16(0); v <= 5; v++ {
			c.noteGroups(v, nil, nil)
		}
		for _, states := range [][]string{
			{"Empty"}, {"Stable"}, {"PreparingRebalance"}, {"CompletingRebalance"}, {"Dead"},
			{"Stable", "Empty"}, {"stable"}, {"EMPTY"}, {"Nonsense"}, {"Nonsense", "Stable"}, {""},
		} {
			c.noteGroups(4, states, nil)
		}
		c.deleteGroups(2, r.ID("empty"))
		c.noteGroups(4, []string{"Empty", "Dead"}, nil)
	})

	add("group/delete", func(r *Run) {
		c := r.Conn("c")
		for v := int16(0); v <= 2; v++ {
			r.Note("v%d", v)
			g := r.newGroupWithOffset(fmt.Sprintf("g%d", v))
			m := r.newClassicMember(g, fmt.Sprintf("m%d", v), joinOptions{})
			r.stabilize(m)
			c.deleteGroups(v, g)
			c.deleteGroups(v, r.ID("no such group"))
			c.deleteGroups(v, "")
			m.heartbeat()
			c.leaveGroup(4, g, m.leaver())
			r.awaitGroupState(g, "Empty", 0)
			c.fetchAllOffsets(g, false)
			c.deleteGroups(v, g)
			c.deleteGroups(v, g)
			c.fetchAllOffsets(g, false)
			m.heartbeat()
			c.describeGroups(6, g)
		}
	})

	add("group/find-coordinator-every-version", func(r *Run) {
		g, x := r.ID("g"), r.ID("x")
		r.awaitGroupCoordinator(g)
		r.awaitTxnCoordinator(x)
		c := r.Conn("c")
		for v := int16(0); v <= 3; v++ {
			c.findCoordinator(v, groupCoordinator, g)
			if v > 0 {
				c.findCoordinator(v, txnCoordinator, x)
			}
		}
		for v := int16(4); v <= 6; v++ {
			c.findCoordinator(v, groupCoordinator, g)
			c.findCoordinator(v, txnCoordinator, x)
			c.findCoordinator(v, groupCoordinator, g, r.ID("other"), x)
		}
	})

	add("group/api-versions", func(r *Run) {
		for v := int16(0); v <= 4; v++ {
			r.Conn("c").noteGroupAPIs(v, "conform", "1.0-x")
		}
		for _, nv := range [][2]string{{"", ""}, {"conform", ""}, {"", "1"}, {"con form", "1"}, {"-conform", "1"}, {"conform", "1."}} {
			r.Note("software name %q version %q", nv[0], nv[1])
			r.Conn("c").noteGroupAPIs(3, nv[0], nv[1])
		}
		r.Note("versions that no server knows; the connection goes on")
		for _, v := range []int16{99, 32767} {
			r.Conn("d").noteGroupAPIs(v, "conform", "1")
			r.Conn("d").noteGroupAPIs(0, "conform", "1")
		}
	})

	add("group/unknown-version-closes", func(r *Run) {
		g := r.ID("g")
		r.awaitGroupCoordinator(g)
		m := r.newClassicMember(g, "m", joinOptions{})
		m.Member = "nobody"
		for i, f := range []func(c *Conn){
			func(c *Conn) { c.Send(10, m.joinRequest()) },
			func(c *Conn) { c.Send(99, m.joinRequest()) },
			func(c *Conn) { c.Send(-1, m.joinRequest()) },
			func(c *Conn) { c.Send(6, m.syncRequest()) },
			func(c *Conn) { c.Send(5, kmsg.NewPtrHeartbeatRequest()) },
			func(c *Conn) { c.Send(6, kmsg.NewPtrLeaveGroupRequest()) },
			func(c *Conn) { c.Send(7, kmsg.NewPtrDescribeGroupsRequest()) },
			func(c *Conn) { c.Send(6, kmsg.NewPtrListGroupsRequest()) },
			func(c *Conn) { c.Send(7, kmsg.NewPtrFindCoordinatorRequest()) },
			func(c *Conn) { c.Send(99, kmsg.NewPtrDeleteGroupsRequest()) },
		} {
			c := r.Conn(fmt.Sprintf("c%d", i))
			f(c)
			c.AwaitClose()
		}
		r.Note("others are not touched")
		m.heartbeat()
	})
}
