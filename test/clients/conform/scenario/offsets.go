package scenario

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("offsets/commit-fenced-by-generation-and-member", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 2).name
		r.awaitGroupCoordinator(g)
		c := r.Conn("a")
		m, gen := c.joinAlone(g, "m")
		c.commitOffset(8, g, m, gen, t, 0, 42)
		c.commitOffset(8, g, m, gen+1, t, 0, 43)
		c.commitOffset(8, g, m, gen-1, t, 0, 44)
		c.commitOffset(8, g, "nobody", gen, t, 0, 45)
		c.commitOffset(8, g, "", -1, t, 0, 46)
		c.fetchAllOffsets(g, false)
	})

	add("offsets/commit-in-every-version", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 1)
		r.awaitGroupCoordinator(g)
		c := r.Conn("a")
		for v := int16(2); v <= 10; v++ {
			c.commitAs(v, nonMember(g), t.offsets(partitionOffset{0, baseOffset + int64(v), 10 + int32(v), fmt.Sprintf("by v%d", v)}))
			c.fetchOffsets(8, false, query(g))
		}
		c.describeGroups(5, g)
	})

	add("offsets/commit-by-topic-id", func(r *Run) {
		g := r.ID("g")
		t, u := r.newTopic("t", 2), r.newTopic("u", 1)
		r.awaitGroupCoordinator(g)
		c := r.Conn("a")
		unknown := topicRef{"unknown", [16]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}}
		c.commitAs(10, nonMember(g), t.offsets(at(0, 1), at(1, 2)), u.offsets(at(0, 3)))
		c.commitAs(10, nonMember(g), t.offsets(at(0, 11)), unknown.offsets(at(0, 12), at(1, 13)))
		c.commitAs(10, nonMember(g), t.offsets(at(1, 21), at(2, 22)))
		c.commitAs(10, nonMember(g), topicRef{}.offsets(at(0, 31)))
		c.fetchOffsets(10, false, query(g))
		c.fetchOffsets(10, false, query(g, t.partitions(0, 1, 2), unknown.partitions(0), topicRef{}.partitions(0)))
		c.fetchOffsets(9, false, query(g))
	})

	add("offsets/commit-as-unknown-or-no-member", func(r *Run) {
		t := r.newTopic("t", 1)
		c := r.Conn("a")
		for _, v := range []int16{2, 7, 8, 9, 10} {
			g := r.ID(fmt.Sprintf("g%d", v))
			r.awaitGroupCoordinator(g)
			r.Note("unknown group, v%d", v)
			c.commitAs(v, committer{group: g, member: "m", generation: 5}, t.offsets(at(0, 1)))
			c.commitAs(v, committer{group: g, generation: 0}, t.offsets(at(0, 2)))
			c.commitAs(v, committer{group: g, member: "m", generation: -1}, t.offsets(at(0, 3)))
			r.Note("simple group, v%d", v)
			c.commitAs(v, committer{group: g, member: "m", generation: -1}, t.offsets(at(0, 4)))
			c.commitAs(v, committer{group: g, member: "m", generation: 0}, t.offsets(at(0, 5)))
			c.commitAs(v, committer{group: g, generation: 0}, t.offsets(at(0, 6)))
			c.commitAs(v, committer{group: g, generation: -2}, t.offsets(at(0, 7)))
			c.commitAs(v, nonMember(g), t.offsets(at(0, 8)))
			c.fetchOffsets(8, false, query(g))
		}
	})

	add("offsets/commit-metadata-too-long", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 3)
		r.awaitGroupCoordinator(g)
		c := r.Conn("a")
		for _, v := range []int16{2, 9} {
			r.Note("v%d: 4096, 4097 and no bytes of metadata", v)
			var f *Future
			r.Quiet(func() {
				f = c.Send(v, commitRequest(v, nonMember(g), t.offsets(
					partitionOffset{0, baseOffset + int64(v), -1, strings.Repeat("m", 4096)},
					partitionOffset{1, baseOffset + int64(v), -1, strings.Repeat("m", 4097)},
					at(2, int64(v)))))
			})
			Wait[*kmsg.OffsetCommitResponse](f)
		}
		var kept int
		r.Quiet(func() {
			resp := c.fetchOffsets(8, false, query(g, t.partitions(0)))
			kept = len(*resp.Groups[0].Topics[0].Partitions[0].Metadata)
		})
		r.Note("partition 0 has %d bytes of metadata", kept)
		c.fetchOffsets(8, false, query(g, t.partitions(1, 2)))
	})

	add("offsets/commit-unknown-topic-and-partition", func(r *Run) {
		g, h := r.ID("g"), r.ID("h")
		t, none := r.newTopic("t", 2), topicRef{name: r.ID("none")}
		r.awaitGroupCoordinator(g)
		r.awaitGroupCoordinator(h)
		c := r.Conn("a")
		for _, v := range []int16{2, 9} {
			c.commitAs(v, nonMember(g), t.offsets(at(0, int64(v)), at(2, 1), at(-1, 2)), none.offsets(at(0, 3)))
		}
		c.commitAs(9, committer{group: g, member: "m", generation: 3}, t.offsets(at(1, 4)), none.offsets(at(0, 5)))
		c.fetchOffsets(8, false, query(g))
		r.Note("nothing but unknown topics, to a group that does not exist")
		c.commitAs(9, nonMember(h), none.offsets(at(0, 6)))
		c.commitAs(9, committer{group: h, member: "m", generation: 3}, none.offsets(at(0, 7)))
		c.describeGroups(5, h)
		c.deleteGroups(2, h)
		r.Note("no topics at all")
		c.commitAs(9, nonMember(h))
		c.commitAs(9, committer{group: h, member: "m", generation: 3})
		c.deleteGroups(2, h)
	})

	add("offsets/commit-while-rebalancing", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 1)
		r.awaitGroupCoordinator(g)
		a, b := r.Conn("a"), r.Conn("b")
		m1, gen := a.joinAloneV3(g, "m1")
		m2 := awaitJoinAs(b.join(9, joinOptions{Group: g}), "m2").MemberID
		second := b.join(9, joinOptions{Group: g, Member: m2})
		r.awaitRebalance(g)
		second.NotePending(300 * time.Millisecond)
		r.Note("preparing: members may commit what they have done")
		a.commitAs(8, committer{group: g, member: m1, generation: gen}, t.offsets(at(0, 1)))
		a.commitAs(8, committer{group: g, member: m1, generation: gen + 1}, t.offsets(at(0, 2)))
		a.commitAs(8, committer{group: g, member: m2, generation: gen}, t.offsets(at(0, 3)))
		a.commitAs(8, nonMember(g), t.offsets(at(0, 4)))
		a.fetchOffsets(8, false, query(g))
		Wait[*kmsg.JoinGroupResponse](a.join(9, joinOptions{Group: g, Member: m1}))
		gen = Wait[*kmsg.JoinGroupResponse](second).Generation
		r.Note("completing")
		for _, v := range []int16{2, 8, 9} {
			a.commitAs(v, committer{group: g, member: m1, generation: gen}, t.offsets(at(0, 5)))
			a.commitAs(v, committer{group: g, member: m2, generation: gen}, t.offsets(at(0, 6)))
			a.commitAs(v, committer{group: g, member: m1, generation: gen - 1}, t.offsets(at(0, 7)))
			a.commitAs(v, nonMember(g), t.offsets(at(0, 8)))
		}
		a.fetchOffsets(8, false, query(g))
		awaitSync(a.sync(5, g, m1, gen, map[string]string{m1: "one", m2: "two"}))
		r.Note("stable")
		a.commitAs(8, committer{group: g, member: m2, generation: gen}, t.offsets(at(0, 9)))
		a.commitAs(8, committer{group: g, member: m1, generation: gen - 1}, t.offsets(at(0, 10)))
		a.fetchOffsets(8, false, query(g))
	})

	add("offsets/commit-fenced-by-static-instance", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 1)
		r.awaitGroupCoordinator(g)
		a, b := r.Conn("a"), r.Conn("b")
		first := awaitJoinAs(a.join(9, joinOptions{Group: g, Instance: "i"}), "m1")
		awaitSync(a.sync(5, g, first.MemberID, first.Generation, map[string]string{first.MemberID: "all"}))
		a.commitAs(8, committer{g, first.MemberID, "i", first.Generation, 0}, t.offsets(at(0, 1)))
		a.commitAs(8, committer{g, first.MemberID, "", first.Generation, 0}, t.offsets(at(0, 2)))
		a.commitAs(8, committer{g, first.MemberID, "other", first.Generation, 0}, t.offsets(at(0, 3)))
		a.commitAs(8, committer{g, "nobody", "i", first.Generation, 0}, t.offsets(at(0, 4)))
		a.commitAs(8, committer{g, "", "i", -1, 0}, t.offsets(at(0, 5)))
		second := awaitJoinAs(b.join(9, joinOptions{Group: g, Instance: "i"}), "m2")
		r.Note("the second member has taken the instance's place")
		for _, v := range []int16{6, 7, 8, 9} {
			a.commitAs(v, committer{g, first.MemberID, "i", first.Generation, 0}, t.offsets(at(0, 6)))
			a.commitAs(v, committer{g, first.MemberID, "", first.Generation, 0}, t.offsets(at(0, 7)))
			b.commitAs(v, committer{g, second.MemberID, "i", second.Generation, 0}, t.offsets(at(0, 10+int64(v))))
			b.commitAs(v, committer{g, second.MemberID, "i", second.Generation + 1, 0}, t.offsets(at(0, 8)))
		}
		b.fetchOffsets(8, false, query(g))
	})

	add("offsets/retention-time-of-old-versions", func(r *Run) {
		t := r.newTopic("t", 3)
		c := r.Conn("a")
		for _, v := range []int16{2, 3, 4} {
			g := r.ID(fmt.Sprintf("g%d", v))
			r.awaitGroupCoordinator(g)
			who := nonMember(g)
			who.retention = 300 * time.Millisecond
			c.commitAs(v, who, t.offsets(at(0, 1), at(1, 1)))
			who.retention = time.Hour
			c.commitAs(v, who, t.offsets(at(1, 2), at(2, 2)))
			r.Until("the offset has expired", func() bool { return c.offsetIs(g, t, 0, -1) })
			c.fetchOffsets(8, false, query(g, t.partitions(0, 1, 2)))
		}
		g := r.ID("g5")
		r.awaitGroupCoordinator(g)
		r.Note("v5 has no retention time")
		c.commitAs(5, committer{group: g, generation: -1, retention: time.Millisecond}, t.offsets(at(0, 1)))
		r.Sleep(1500 * time.Millisecond)
		c.fetchOffsets(8, false, query(g))
	})

	add("offsets/outlive-the-members", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 2)
		r.awaitGroupCoordinator(g)
		c := r.Conn("a")
		m, gen := c.joinAloneV3(g, "m1")
		c.commitAs(8, committer{group: g, member: m, generation: gen}, t.offsets(at(0, 1)))
		c.leave(g, m)
		c.describeGroups(5, g)
		c.fetchOffsets(8, false, query(g))
		c.commitAs(8, committer{group: g, member: m, generation: gen}, t.offsets(at(0, 2)))
		c.commitAs(8, committer{group: g, member: m, generation: gen + 1}, t.offsets(at(0, 2)))
		c.commitAs(8, nonMember(g), t.offsets(at(1, 3)))
		m2, gen2 := c.joinAloneV3(g, "m2")
		c.commitAs(8, nonMember(g), t.offsets(at(1, 4)))
		c.commitAs(8, committer{group: g, member: m2, generation: gen2}, t.offsets(at(0, 5)))
		c.fetchOffsets(8, false, query(g))
	})

	add("offsets/fetch-in-every-version", func(r *Run) {
		g, unknown := r.ID("g"), r.ID("unknown")
		t, u, none := r.newTopic("t", 3), r.newTopic("u", 1), topicRef{name: r.ID("none")}
		r.awaitGroupCoordinator(g)
		r.awaitGroupCoordinator(unknown)
		c := r.Conn("a")
		c.commitAs(9, nonMember(g), t.offsets(partitionOffset{0, baseOffset + 1, 4, "one"}, at(1, 2)), u.offsets(at(0, 3)))
		for v := int16(1); v <= 10; v++ {
			topics := []topicPartitions{t.partitions(0, 2, 7), u.partitions(0)}
			if v < 10 {
				topics = append(topics, none.partitions(0))
			}
			c.fetchOffsets(v, false, query(g, topics...))
			c.fetchOffsets(v, false, query(unknown, topics[:2]...))
			if v >= 2 {
				c.fetchOffsets(v, false, query(g))
				c.fetchOffsets(v, false, query(unknown))
			}
		}
	})

	add("offsets/fetch-several-groups", func(r *Run) {
		g, h, unknown := r.ID("g"), r.ID("h"), r.ID("unknown")
		t := r.newTopic("t", 2)
		for _, id := range []string{g, h, unknown} {
			r.awaitGroupCoordinator(id)
		}
		c := r.Conn("a")
		c.commitAs(9, nonMember(g), t.offsets(at(0, 1), at(1, 2)))
		c.commitAs(9, nonMember(h), t.offsets(at(1, 3)))
		for v := int16(8); v <= 10; v++ {
			c.fetchOffsets(v, false, query(g), query(h, t.partitions(0, 1)), query(unknown), query(unknown+"2", t.partitions(0)))
			c.fetchOffsets(v, true, query(h), query(g, t.partitions(1)))
			c.fetchOffsets(v, false, query(""), query(g, t.partitions(0)))
			c.fetchOffsets(v, false)
		}
	})

	add("offsets/fetch-as-member-of-consumer-group", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 1)
		r.awaitGroupCoordinator(g)
		c := r.Conn("a")
		epoch := c.joinConsumerGroup(g, "member-1", 1, t)
		c.summarize("OffsetCommit v9 by member-1 at its epoch", func() kmsg.Response {
			return c.commitAs(9, committer{group: g, member: "member-1", generation: epoch}, t.offsets(at(0, 1)))
		})
		fetch := func(v int16, what string, member string, epoch int32, topics ...topicPartitions) {
			c.summarize(fmt.Sprintf("OffsetFetch v%d by %s", v, what), func() kmsg.Response {
				return c.fetchOffsets(v, false, offsetQuery{g, member, epoch, topics})
			})
		}
		for v := int16(8); v <= 10; v++ {
			fetch(v, "member-1 at its epoch", "member-1", epoch)
			fetch(v, "member-1 at a later epoch", "member-1", epoch+1)
			fetch(v, "member-1 at an earlier epoch", "member-1", epoch-1, t.partitions(0))
			fetch(v, "member-1 without epoch", "member-1", -1)
			fetch(v, "nobody at that epoch", "nobody", epoch, t.partitions(0))
			fetch(v, "nobody without epoch", "nobody", -1)
			fetch(v, "an outsider", "", -1)
		}
		r.Quiet(func() { c.consumerHeartbeat(g, "member-1", -1) })
		r.Note("it left")
		fetch(9, "member-1 at the epoch it had", "member-1", epoch)
		fetch(9, "an outsider", "", -1)
	})

	add("offsets/delete", func(r *Run) {
		g, unknown := r.ID("g"), r.ID("unknown")
		t, u, none := r.newTopic("t", 3), r.newTopic("u", 1), topicRef{name: r.ID("none")}
		r.awaitGroupCoordinator(g)
		r.awaitGroupCoordinator(unknown)
		c := r.Conn("a")
		c.deleteOffsets(unknown, t.partitions(0))
		c.deleteOffsets(unknown, none.partitions(0))
		c.deleteOffsets(unknown)
		c.deleteOffsets("", t.partitions(0))
		c.commitAs(8, nonMember(g), t.offsets(at(0, 1), at(1, 2), at(2, 3)), u.offsets(at(0, 4)))
		c.deleteOffsets(g, t.partitions(0, 3), none.partitions(0, 1), u.partitions(0))
		c.fetchOffsets(8, false, query(g))
		c.deleteOffsets(g, t.partitions(0))
		c.deleteOffsets(g, t.partitions(1, 1))
		c.deleteOffsets(g)
		c.fetchOffsets(8, false, query(g))
		c.deleteOffsets(g, t.partitions(2))
		r.Note("no offset is left")
		c.fetchOffsets(8, false, query(g, t.partitions(2)))
	})

	add("offsets/delete-of-subscribed-topic", func(r *Run) {
		g := r.ID("g")
		t, u := r.newTopic("t", 2), r.newTopic("u", 1)
		r.awaitGroupCoordinator(g)
		c := r.Conn("a")
		m, gen := c.joinSubscribed(g, "m", t)
		c.commitAs(8, committer{group: g, member: m, generation: gen}, t.offsets(at(0, 1)), u.offsets(at(0, 2)))
		c.deleteOffsets(g, t.partitions(0, 1), u.partitions(0))
		c.fetchOffsets(8, false, query(g))
		c.leave(g, m)
		c.deleteOffsets(g, t.partitions(0))
		c.fetchOffsets(8, false, query(g))
		r.Note("members of another protocol type")
		h := r.ID("h")
		r.awaitGroupCoordinator(h)
		w := awaitJoinAs(c.join(3, joinOptions{Group: h, Type: "connect"}), "w")
		c.commitAs(8, committer{group: h, member: w.MemberID, generation: w.Generation}, t.offsets(at(0, 1)))
		c.deleteOffsets(h, t.partitions(0))
		c.leave(h, w.MemberID)
		c.commitAs(8, nonMember(h), t.offsets(at(0, 1)))
		c.deleteOffsets(h, t.partitions(0))
		c.fetchOffsets(8, false, query(h))
	})

	add("offsets/delete-groups", func(r *Run) {
		g, h, busy, unknown := r.ID("g"), r.ID("h"), r.ID("busy"), r.ID("unknown")
		t := r.newTopic("t", 1)
		for _, id := range []string{g, h, busy, unknown} {
			r.awaitGroupCoordinator(id)
		}
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(at(0, 1)))
		c.commitAs(8, nonMember(h), t.offsets(at(0, 2)))
		m, gen := c.joinAloneV3(busy, "m")
		c.commitAs(8, committer{group: busy, member: m, generation: gen}, t.offsets(at(0, 3)))
		c.deleteGroups(2, g, busy, unknown)
		c.fetchOffsets(8, false, query(g), query(h), query(busy))
		c.deleteGroups(1, g, h)
		c.describeGroups(6, h)
		c.leave(busy, m)
		c.deleteGroups(0, busy)
		c.fetchOffsets(8, false, query(busy, t.partitions(0)))
		r.Note("and begins anew")
		c.commitAs(8, committer{group: busy, member: m, generation: gen}, t.offsets(at(0, 4)))
		c.commitAs(8, nonMember(busy), t.offsets(at(0, 5)))
		c.fetchOffsets(8, false, query(busy, t.partitions(0)))
		c.deleteGroups(2)
	})
}
