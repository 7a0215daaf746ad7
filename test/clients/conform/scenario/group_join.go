package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("group/two-members-rebalance", func(r *Run) {
		g := r.ID("g")
		r.awaitGroupCoordinator(g)
		a, b := r.Conn("a"), r.Conn("b")
		m1, gen := a.joinAlone(g, "m1")
		first := awaitJoinAs(b.join(9, joinOptions{Group: g}), "m2")
		second := b.join(9, joinOptions{Group: g, Member: first.MemberID})
		r.awaitRebalance(g)
		second.NotePending(300 * time.Millisecond)
		a.heartbeat(4, g, m1, "", gen)
		r1 := Wait[*kmsg.JoinGroupResponse](a.join(9, joinOptions{Group: g, Member: m1}))
		r2 := Wait[*kmsg.JoinGroupResponse](second)
		follower := b.sync(5, g, first.MemberID, r2.Generation, nil)
		follower.NotePending(200 * time.Millisecond)
		awaitSync(a.sync(5, g, m1, r1.Generation, map[string]string{m1: "one", first.MemberID: "two"}))
		awaitSync(follower)
		a.heartbeat(4, g, m1, "", r1.Generation)
		b.heartbeat(4, g, first.MemberID, "", gen)
		a.describeGroups(5, g)
	})

	add("group/join-first-member-every-version", func(r *Run) {
		for v := int16(0); v <= 9; v++ {
			m := r.newClassicMember(r.newGroupWithOffset(fmt.Sprintf("g%d", v)), fmt.Sprintf("m%d", v), joinOptions{})
			m.version = v
			m.awaitJoin(m.joinWithID())
			awaitSync(m.c.Send(min(v, 5), m.syncRequest(m)))
			m.c.heartbeat(min(v, 4), m.Group, m.Member, "", m.generation)
			m.awaitJoin(m.join()) // a rejoining leader starts the next generation
		}
	})

	add("group/join-refused", func(r *Run) {
		g := r.newGroupWithOffset("g")
		m := r.newClassicMember(g, "m", joinOptions{})
		for _, v := range []int16{0, 3, 4, 9} {
			m.version = v
			r.Note("session timeouts out of bounds in v%d", v)
			for _, ms := range []int32{-1, 0, 499, 1800001} {
				req := m.joinRequest()
				req.SessionTimeoutMillis = ms
				m.awaitJoin(m.c.Send(v, req))
			}
			r.Note("unknown members in v%d", v)
			req := m.joinRequest()
			req.MemberID = "nobody"
			m.awaitJoin(m.c.Send(v, req))
			req.Group = r.ID("no such group")
			m.awaitJoin(m.c.Send(v, req))
			r.Note("empty group id in v%d", v)
			req.Group = ""
			m.awaitJoin(m.c.Send(v, req))
			req.SessionTimeoutMillis, req.Protocols = 1, nil
			m.awaitJoin(m.c.Send(v, req))
		}
		r.Note("session timeouts just in bounds")
		for _, ms := range []time.Duration{500, 1800000} {
			x := r.newClassicMember(g, fmt.Sprintf("m%d", ms), joinOptions{Session: ms * time.Millisecond})
			x.awaitJoin(x.join())
		}
	})

	add("group/join-inconsistent-protocol", func(r *Run) {
		g := r.newGroupWithOffset("g")
		x := r.newClassicMember(g, "x", joinOptions{})
		try := func(v int16, typ string, protocols ...string) {
			x.version, x.Type, x.Protocols = v, typ, protocols
			x.awaitJoin(x.join())
		}
		r.Note("into an empty group")
		for _, v := range []int16{0, 2, 5, 9} {
			try(v, "consumer")
			try(v, "", "range")
		}
		m := r.stableMembers(g, joinOptions{Protocols: []string{"range", "sticky"}})[0]
		for _, v := range []int16{0, 2, 5, 9} {
			try(v, "consumer")
			try(v, "connect", "range")
			try(v, "", "range")
			try(v, "consumer", "roundrobin")
			try(v, "consumer", "RANGE")
		}
		r.Note("with an instance id")
		x.Instance = "i"
		try(9, "connect", "range")
		try(9, "consumer", "roundrobin")
		x.Instance = ""
		m.heartbeat()
		m.c.describeGroups(5, g)
		r.Note("one protocol in common is enough")
		try(9, "consumer", "roundrobin", "sticky")
		f := x.join()
		r.awaitGroupState(g, "PreparingRebalance", 2)
		completeJoin(x, f, m)
	})

	add("group/protocol-vote", func(r *Run) {
		r.Note("m1 prefers a, b, c in this order; m2 a, c, b; m3 b, a")
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g,
			joinOptions{Protocols: []string{"a", "b", "c"}},
			joinOptions{Protocols: []string{"a", "c", "b"}},
			joinOptions{Protocols: []string{"b", "a"}})
		members[0].c.describeGroups(5, g)
		r.Note("m4 and m5 prefer c, b: all five know only b")
		cb := joinOptions{Protocols: []string{"c", "b"}}
		m4, m5 := r.newClassicMember(g, "m4", cb), r.newClassicMember(g, "m5", cb)
		f4, f5 := m4.joinWithID(), m5.joinWithID()
		r.awaitGroupState(g, "PreparingRebalance", 5)
		completeJoin(m4, f4, members...)
		m5.awaitJoin(f5)
		r.Note("without m3 they know b and c, and m2 prefers c of these")
		members[2].c.leaveGroup(5, g, members[2].leaver())
		r.rejoinAll(m4, m5, members[0], members[1])
	})

	add("group/max-size", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g, slices.Repeat([]joinOptions{{}}, 20)...)
		x := r.newClassicMember(g, "x", joinOptions{})
		for _, v := range []int16{0, 3, 4, 9} {
			x.version = v
			x.awaitJoin(x.join())
		}
		x.Instance = "i"
		x.awaitJoin(x.join())
		x.Instance, x.Member = "", "nobody"
		x.awaitJoin(x.join())
		x.Member = ""
		r.Note("members still may join")
		members[7].awaitJoin(members[7].join())
		members[0].heartbeat()
		r.Note("one leaves, the last place is taken")
		members[19].c.leaveGroup(4, g, members[19].leaver())
		f := x.joinWithID()
		r.awaitGroupState(g, "PreparingRebalance", 20)
		r.Quiet(func() { completeJoin(x, f, members[:19]...) })
		x.heartbeat()
	})

	add("group/rejoin-in-stable", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g, joinOptions{}, joinOptions{}, joinOptions{})
		m1, m2, m3 := members[0], members[1], members[2]
		r.Note("a follower, unchanged")
		m2.awaitJoin(m2.join())
		awaitSync(m2.sync())
		m1.heartbeat()
		r.Note("a follower with other timeouts")
		m2.Session, m2.Rebalance = 20*time.Second, 20*time.Second
		m2.awaitJoin(m2.join())
		m1.heartbeat()
		r.Note("a follower with other metadata")
		m3.metadataSuffix = "2"
		f := m3.join()
		r.awaitGroupState(g, "PreparingRebalance", 3)
		f.NotePending(100 * time.Millisecond)
		m1.heartbeat()
		m2.heartbeat()
		completeJoin(m3, f, m1, m2)
		syncAll(m1, m2, m3)
		r.Note("a follower with one more protocol")
		m2.Protocols = []string{"range", "sticky"}
		f = m2.join()
		r.awaitGroupState(g, "PreparingRebalance", 3)
		completeJoin(m2, f, m1, m3)
		syncAll(m1, m2, m3)
		r.Note("the leader, unchanged")
		f = m1.join()
		r.awaitGroupState(g, "PreparingRebalance", 3)
		m2.heartbeat()
		completeJoin(m1, f, m2, m3)
		syncAll(m1, m2, m3)
		m1.c.describeGroups(5, g)
	})

	add("group/sync-in-stable", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g, joinOptions{}, joinOptions{}, joinOptions{Instance: "i3"})
		m1, m2, m3 := members[0], members[1], members[2]
		for v := int16(0); v <= 5; v++ {
			r.Note("v%d", v)
			awaitSync(m2.c.Send(v, m2.syncRequest()))
			for _, gen := range []int32{-1, 1, 3} {
				req := m2.syncRequest()
				req.Generation = gen
				awaitSync(m2.c.Send(v, req))
			}
			req := m2.syncRequest()
			req.MemberID = "nobody"
			awaitSync(m2.c.Send(v, req))
			req.Generation = 7
			awaitSync(m2.c.Send(v, req))
			req.Group = r.ID("no such group")
			awaitSync(m2.c.Send(v, req))
			req.Group = ""
			awaitSync(m2.c.Send(v, req))
		}
		r.Note("protocol type and name in v5")
		for _, c := range [][2]*string{
			{nil, nil},
			{new("connect"), new("range")},
			{new("consumer"), new("sticky")},
			{new("consumer"), nil},
			{nil, new("sticky")},
			{new(""), new("")},
		} {
			req := m2.syncRequest()
			req.ProtocolType, req.Protocol = c[0], c[1]
			awaitSync(m2.c.Send(5, req))
			if c[0] != nil && *c[0] == "connect" {
				awaitSync(m2.c.Send(4, req))
				req.Generation = 9
				awaitSync(m2.c.Send(5, req))
			}
		}
		r.Note("instance ids")
		req := m3.syncRequest()
		awaitSync(m3.c.Send(3, req))
		awaitSync(m3.c.Send(2, req))
		req.InstanceID = nil
		awaitSync(m3.c.Send(3, req))
		req.InstanceID = new("i9")
		awaitSync(m3.c.Send(3, req))
		req = m2.syncRequest()
		req.InstanceID = new("i3")
		awaitSync(m2.c.Send(3, req))
		r.Note("a stable group keeps its assignments")
		req = m1.syncRequest()
		addAssignment(req, m1.Member, "new for m1")
		addAssignment(req, m2.Member, "new for m2")
		awaitSync(m1.c.Send(5, req))
		awaitSync(m2.sync())
	})

	add("group/sync-while-rebalancing", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.stableMembers(g, joinOptions{}, joinOptions{})
		m1, m2, m3 := members[0], members[1], r.newClassicMember(g, "m3", joinOptions{})
		faults := func(m *classicMember) {
			req := m.syncRequest(members...)
			req.Generation--
			awaitSync(m.c.Send(5, req))
			req.Generation += 2
			awaitSync(m.c.Send(5, req))
			req.Generation--
			req.MemberID = "nobody"
			awaitSync(m.c.Send(5, req))
			req.MemberID, req.Protocol = m.Member, new("sticky")
			awaitSync(m.c.Send(5, req))
		}
		f3 := m3.joinWithID()
		r.awaitGroupState(g, "PreparingRebalance", 3)
		r.Note("preparing")
		for _, m := range members {
			awaitSync(m.sync(members...))
			faults(m)
		}
		completeJoin(m3, f3, m1, m2)
		r.Note("completing")
		faults(m1)
		faults(m2)
		f2 := m2.sync(m2) // the server ignores a follower's assignments
		f2.NotePending(200 * time.Millisecond)
		awaitSync(m1.sync(m1, m2, m3))
		awaitSync(f2)
		r.Note("stable")
		awaitSync(m3.sync())
		r.Note("empty")
		m1.c.leaveGroup(4, g, m1.leaver(), m2.leaver(), m3.leaver())
		r.awaitGroupState(g, "Empty", 0)
		awaitSync(m1.sync(m1))
	})

	add("group/other-protocol-type", func(r *Run) {
		g := r.newGroupWithOffset("g")
		j := joinOptions{Type: "connect", Protocols: []string{"sessioned", "compatible"}}
		members := r.stableMembers(g, j, j)
		m1, m2 := members[0], members[1]
		m1.heartbeat()
		awaitSync(m1.sync(m1))
		awaitSync(m2.c.Send(5, func() *kmsg.SyncGroupRequest {
			req := m2.syncRequest()
			req.ProtocolType = new("consumer")
			return req
		}()))
		m1.commit(4)
		m1.c.noteGroups(5, nil, nil)
		m1.c.describeGroups(5, g)
		x := r.newClassicMember(g, "x", joinOptions{Protocols: j.Protocols})
		x.awaitJoin(x.join())
		r.Note("empty, it takes any type")
		m1.c.leaveGroup(4, g, m1.leaver(), m2.leaver())
		r.awaitGroupState(g, "Empty", 0)
		m1.c.noteGroups(5, nil, nil)
		m1.c.describeGroups(5, g)
		x.awaitJoin(x.joinWithID())
		syncAll(x)
		m1.c.noteGroups(5, nil, nil)
	})
}
