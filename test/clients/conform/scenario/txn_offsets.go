package scenario

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("txn/offsets-commit-then-visible", func(r *Run) {
		g, x := r.ID("g"), r.ID("x")
		offset := r.newTopic("t", 1).offsets(partitionOffset{0, 7, -1, ""})
		r.awaitGroupCoordinator(g)
		r.awaitTxnCoordinator(x)
		c := r.Conn("a")
		m, gen := c.joinAlone(g, "m")
		p := c.newProducerWhenReady(x)
		p.addOffsets(3, g)
		p.commit(3, committer{group: g, member: m, generation: gen}, offset)
		c.fetchAllOffsets(g, false)
		c.fetchAllOffsets(g, true)
		c.describeTxn(x)
		p.end(3, true)
		r.Until("offset is committed", func() bool {
			resp := c.fetchAllOffsets(g, true)
			return len(resp.Groups) == 1 && len(resp.Groups[0].Topics) == 1 && resp.Groups[0].Topics[0].Partitions[0].ErrorCode == 0
		})
		c.fetchAllOffsets(g, true)
	})

	add("txn/offsets-fenced-by-generation-and-member", func(r *Run) {
		g, x := r.ID("g"), r.ID("x")
		offset := r.newTopic("t", 1).offsets(partitionOffset{0, 7, -1, ""})
		r.awaitGroupCoordinator(g)
		r.awaitTxnCoordinator(x)
		c := r.Conn("a")
		m, gen := c.joinAlone(g, "m")
		p := c.newProducerWhenReady(x)
		p.addOffsets(3, g)
		for _, v := range []int16{2, 3, 4} {
			r.Note("TxnOffsetCommit v%d", v)
			p.commit(v, committer{group: g, member: m, generation: gen + 1}, offset)
			p.commit(v, committer{group: g, member: m, generation: gen - 1}, offset)
			p.commit(v, committer{group: g, member: "nobody", generation: gen}, offset)
			p.commit(v, committer{group: g, member: m, generation: -1}, offset)
			p.commit(v, committer{group: g, member: "", generation: -1}, offset)
			p.withEpoch(p.epoch+1).commit(v, committer{group: g, member: m, generation: gen}, offset)
		}
		c.fetchAllOffsets(g, false)
	})

	add("txn/offsets-of-group-states", func(r *Run) {
		x := r.ID("x")
		t := r.newTopic("t", 2)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(4, x, time.Minute, "pid")
		for _, v := range []int16{2, 3, 4, 5, 6} {
			g := r.ID(fmt.Sprintf("g%d", v))
			r.awaitGroupCoordinator(g)
			p.addOffsets(3, g)
			r.Note("v%d: unknown group", v)
			p.commit(v, committer{group: g, member: "m", generation: 1}, t.offsets(at(0, 1)))
			p.commit(v, committer{group: g, member: "m", generation: -1}, t.offsets(at(0, 2)))
			p.commit(v, nonMember(g), t.offsets(at(0, 3)))
			r.Note("v%d: and now", v)
			p.commit(v, committer{group: g, member: "m", generation: 1}, t.offsets(at(0, 4)))
			p.commit(v, committer{group: g, member: "m", generation: -1}, t.offsets(at(0, 5)))
			p.commit(v, committer{group: g, generation: 0}, t.offsets(at(0, 6)))
			c.describeGroups(6, g)
			p.endAndAwait(true)
			c.fetchOffsets(8, true, query(g))
			r.Note("v%d: a group whose only member left", v)
			m, gen := c.joinAloneV3(g, fmt.Sprintf("m%d", v))
			c.leave(g, m)
			p.addOffsets(3, g)
			p.commit(v, committer{group: g, member: m, generation: gen}, t.offsets(at(1, 7)))
			p.commit(v, committer{group: g, member: m, generation: gen + 1}, t.offsets(at(1, 8)))
			p.commit(v, nonMember(g), t.offsets(at(1, 9)))
			p.endAndAwait(true)
			c.fetchOffsets(8, true, query(g))
			r.Note("v%d: and then the group was deleted", v)
			c.deleteGroups(2, g)
			p.addOffsets(3, g)
			p.commit(v, committer{group: g, member: m, generation: gen}, t.offsets(at(0, 10)))
			p.commit(v, nonMember(g), t.offsets(at(1, 11)))
			p.endAndAwait(true)
			c.fetchOffsets(8, true, query(g))
		}
	})

	add("txn/offsets-without-adding-the-group", func(r *Run) {
		x, g := r.ID("x"), r.ID("g")
		t := r.newTopic("t", 1)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(4, x, time.Minute, "pid")
		for v := int16(0); v <= 4; v++ {
			want := kerr.InvalidTxnState.Code
			if v == 4 {
				want = kerr.TransactionAbortable.Code
			}
			r.awaitRefusal(fmt.Sprintf("v%d", v), want, func() int16 {
				return p.commit(v, nonMember(g), t.offsets(at(0, int64(v)))).Topics[0].Partitions[0].ErrorCode
			})
		}
		c.describeTxn(x)
		c.fetchOffsets(8, true, query(g, t.partitions(0)))
		r.Note("v5 adds it")
		p.commit(5, nonMember(g), t.offsets(at(0, 5)))
		c.describeTxn(x)
		c.fetchOffsets(8, true, query(g, t.partitions(0)))
		p.end(5, true)
		p.awaitCompletion()
		c.fetchOffsets(8, true, query(g, t.partitions(0)))
		r.Note("but not for a zombie or an unknown id")
		p.withEpoch(p.epoch-1).commit(5, nonMember(g), t.offsets(at(0, 6)))
		p.withEpoch(p.epoch+1).commit(5, nonMember(g), t.offsets(at(0, 7)))
		(&txn{c, r.ID("unknown"), p.pid, p.epoch}).commit(5, nonMember(g), t.offsets(at(0, 8)))
		other := awaitProducerID(c.initID(4, nil, time.Minute, -1, -1), "other pid").ProducerID
		(&txn{c, x, other, p.epoch}).commit(5, nonMember(g), t.offsets(at(0, 9)))
		c.describeTxn(x)
		c.fetchOffsets(8, true, query(g, t.partitions(0)))
	})

	add("txn/offsets-unknown-topics-and-long-metadata", func(r *Run) {
		x, g := r.ID("x"), r.ID("g")
		t, none := r.newTopic("t", 2), topicRef{r.ID("none"), [16]byte{9, 8, 7, 6, 5, 4, 3, 2, 1}}
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.beginWithGroup(x, "pid", g)
		for _, v := range []int16{0, 3, 5, 6} {
			p.commit(v, nonMember(g), t.offsets(at(0, int64(v)), at(2, 1)), none.offsets(at(0, 2)))
			p.commit(v, nonMember(g), none.offsets(at(0, 3)))
			p.commit(v, nonMember(g))
			var resp *kmsg.TxnOffsetCommitResponse
			r.Quiet(func() {
				resp = p.commit(v, nonMember(g), t.offsets(partitionOffset{0, baseOffset, -1, strings.Repeat("m", 4097)}, at(1, int64(v))))
			})
			r.Note("v%d with 4097 bytes of metadata, and none: %s", v, r.show(resp))
		}
		c.fetchOffsets(8, true, query(g, t.partitions(0, 1)))
		p.endAndAwait(true)
		c.fetchOffsets(8, true, query(g))
	})

	add("txn/offsets-pending-and-require-stable", func(r *Run) {
		x, g := r.ID("x"), r.ID("g")
		t, u := r.newTopic("t", 3), r.newTopic("u", 1)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(at(0, 1), at(1, 2)), u.offsets(at(0, 3)))
		p := c.beginWithGroup(x, "pid", g)
		p.commit(3, nonMember(g), t.offsets(at(1, 12), at(2, 13)))
		for _, v := range []int16{6, 7, 8, 9, 10} {
			r.Note("v%d: named, and all", v)
			c.fetchOffsets(v, false, query(g, t.partitions(0, 1, 2), u.partitions(0)))
			c.fetchOffsets(v, true, query(g, t.partitions(0, 1, 2), u.partitions(0)))
			c.fetchOffsets(v, false, query(g))
			c.fetchOffsets(v, true, query(g))
		}
		p.endAndAwait(true)
		c.fetchOffsets(8, true, query(g))
	})

	add("txn/offsets-aborted", func(r *Run) {
		x, g, h := r.ID("x"), r.ID("g"), r.ID("h")
		t := r.newTopic("t", 2)
		r.awaitGroupCoordinator(g)
		r.awaitGroupCoordinator(h)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(partitionOffset{0, baseOffset + 1, 3, "before"}))
		p := c.beginWithGroup(x, "pid", g)
		p.commit(3, nonMember(g), t.offsets(partitionOffset{0, baseOffset + 2, 4, "within"}, at(1, 3)))
		p.endAndAwait(false)
		c.fetchOffsets(8, true, query(g, t.partitions(0, 1)))
		r.Note("again, committed")
		p.addOffsets(3, g)
		p.commit(3, nonMember(g), t.offsets(partitionOffset{0, baseOffset + 4, 4, "within"}, at(1, 5)))
		p.endAndAwait(true)
		c.fetchOffsets(8, true, query(g, t.partitions(0, 1)))
		r.Note("a group that only an aborted transaction spoke of")
		p.addOffsets(3, h)
		p.commit(3, nonMember(h), t.offsets(at(0, 6)))
		p.endAndAwait(false)
		c.fetchOffsets(8, true, query(h, t.partitions(0)))
	})

	add("txn/offsets-overlapping-a-plain-commit", func(r *Run) {
		x, g := r.ID("x"), r.ID("g")
		t := r.newTopic("t", 4)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.beginWithGroup(x, "pid", g)
		r.Note("0: plain then pending, 1: pending then plain, 2: pending twice, 3: plain, pending, plain")
		c.commitAs(8, nonMember(g), t.offsets(at(0, 1), at(3, 1)))
		p.commit(3, nonMember(g), t.offsets(at(0, 2), at(1, 2), at(2, 2), at(3, 2)))
		c.commitAs(8, nonMember(g), t.offsets(at(1, 3), at(3, 3)))
		p.commit(3, nonMember(g), t.offsets(at(2, 4)))
		c.fetchOffsets(8, false, query(g))
		c.fetchOffsets(8, true, query(g))
		p.endAndAwait(true)
		c.fetchOffsets(8, true, query(g))
		p.addOffsets(3, g)
		p.commit(3, nonMember(g), t.offsets(at(0, 12), at(1, 12)))
		c.commitAs(8, nonMember(g), t.offsets(at(1, 13)))
		p.endAndAwait(false)
		c.fetchOffsets(8, true, query(g))
	})

	add("txn/offsets-fenced-by-group", func(r *Run) {
		x, g := r.ID("x"), r.ID("g")
		t := r.newTopic("t", 1)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		a, b := r.Conn("a"), r.Conn("b")
		p := a.beginWithGroup(x, "pid", g)
		first := awaitJoinAs(a.join(9, joinOptions{Group: g, Instance: "i"}), "m1")
		gen := first.Generation
		r.Note("completing")
		for _, v := range []int16{2, 3, 5} {
			p.commit(v, committer{g, first.MemberID, "i", gen, 0}, t.offsets(at(0, 1)))
			p.commit(v, nonMember(g), t.offsets(at(0, 2)))
		}
		awaitSync(a.sync(5, g, first.MemberID, gen, map[string]string{first.MemberID: "all"}))
		r.Note("stable")
		for _, v := range []int16{3, 4, 5, 6} {
			p.commit(v, committer{g, first.MemberID, "i", gen, 0}, t.offsets(at(0, 3)))
			p.commit(v, committer{g, first.MemberID, "other", gen, 0}, t.offsets(at(0, 4)))
			p.commit(v, committer{g, "nobody", "i", gen, 0}, t.offsets(at(0, 5)))
			p.commit(v, committer{g, first.MemberID, "i", gen + 1, 0}, t.offsets(at(0, 6)))
			p.commit(v, committer{g, "", "i", -1, 0}, t.offsets(at(0, 7)))
			p.commit(v, committer{g, first.MemberID, "", -1, 0}, t.offsets(at(0, 8)))
		}
		awaitJoinAs(b.join(9, joinOptions{Group: g, Instance: "i"}), "m2")
		r.Note("another took the instance's place")
		for _, v := range []int16{2, 3, 5} {
			p.commit(v, committer{g, first.MemberID, "i", gen, 0}, t.offsets(at(0, 9)))
			p.commit(v, committer{g, first.MemberID, "", gen, 0}, t.offsets(at(0, 10)))
		}
		p.endAndAwait(true)
		a.fetchOffsets(8, true, query(g))
	})
}
