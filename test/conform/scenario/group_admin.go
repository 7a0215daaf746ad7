package scenario

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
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
