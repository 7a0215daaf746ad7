package scenario

import (
	"bytes"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The bugs/ scenarios replay public bug reports about several implementations. Kafka 4.4.0 handles them correctly.

func init() {
	// apache/kafka#11742: offsets expired while their group was rebalancing.
	add("bugs/offsets-stay-in-a-rebalance", func(r *Run) {
		g := r.ID("g")
		t, u := r.newTopic("t", 1), r.newTopic("u", 1)
		r.awaitGroupCoordinator(g)
		a, b := r.Conn("a"), r.Conn("b")
		m1, gen := a.joinSubscribed(g, "m1", t)
		md := subscription(t)
		f2 := b.joinQuietly(g, "", md)
		r.Until("the group prepares a rebalance", func() bool {
			return a.describeGroups(5, g).Groups[0].State == "PreparingRebalance"
		})
		r.Note("all but expired: nobody subscribes to u, somebody to t")
		a.commitAs(4, committer{group: g, member: m1, generation: gen, retention: 100 * time.Millisecond},
			t.offsets(at(0, 1)), u.offsets(at(0, 2)))
		r.Sleep(1600 * time.Millisecond)
		a.fetchOffsets(8, false, query(g, t.partitions(0), u.partitions(0)))
		f1 := a.joinQuietly(g, m1, md)
		gen = noteJoined(f1, "m1").Generation
		m2 := noteJoined(f2, "m2").MemberID
		r.Note("completing")
		r.Sleep(1300 * time.Millisecond)
		a.fetchOffsets(8, false, query(g, t.partitions(0), u.partitions(0)))
		r.Note("stable: what nobody subscribes to goes")
		awaitSync(a.sync(3, g, m1, gen, map[string]string{m1: "one", m2: "two"}))
		awaitSync(b.sync(3, g, m2, gen, nil))
		r.Until("the offset of u has expired", func() bool { return a.offsetIs(g, u, 0, -1) })
		r.Sleep(700 * time.Millisecond)
		a.fetchOffsets(8, false, query(g, t.partitions(0), u.partitions(0)))
		r.Note("empty: all goes")
		a.leave(g, m1, m2)
		r.awaitGroupDeleted(g)
	})

	// redpanda-data/redpanda#3544 and #6227, streamnative/kop#1388, apache/kafka#3130 and #15237, twmb/franz-go#1364:
	// a transaction never ended after one of its topics was deleted, or a new topic of the same name got its offsets.
	add("bugs/topic-deleted-in-a-transaction", func(r *Run) {
		x, y, g := r.ID("x"), r.ID("y"), r.ID("g")
		t, u, w := r.newTopic("t", 1), r.newTopic("u", 2), r.newTopic("w", 1)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x, y)
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(at(0, 1)), u.offsets(at(1, 1)))
		p, q := c.newProducer(4, x, time.Minute, "pid of x"), c.newProducer(4, y, time.Minute, "pid of y")
		p.add(3, t.partitions(0), u.partitions(0, 1))
		p.addOffsets(3, g)
		p.commit(3, nonMember(g), t.offsets(at(0, 2)), u.offsets(at(0, 2), at(1, 2)))
		q.add(3, w.partitions(0))
		r.deleteTopic(u)
		r.deleteTopic(w)
		r.Until("no offset of u is left, not even a pending one", func() bool {
			fetched := c.fetchOffsets(8, true, query(g, u.partitions(0, 1))).Groups[0]
			if fetched.ErrorCode != 0 {
				return false
			}
			for _, ot := range fetched.Topics {
				for _, op := range ot.Partitions {
					if op.ErrorCode != 0 || op.Offset != -1 {
						return false
					}
				}
			}
			return true
		})
		p.end(3, true)
		p.awaitCompletion()
		c.describeTxn(x)
		c.fetchOffsets(8, true, query(g, t.partitions(0), u.partitions(0, 1)))
		r.Note("a transaction of nothing but a deleted topic")
		q.end(3, false)
		q.awaitCompletion()
		c.describeTxn(y)
		r.Note("a topic of the same name knows nothing of it")
		again := r.newTopic("u", 2)
		c.fetchOffsets(8, true, query(g, again.partitions(0, 1)))
		p.add(3, again.partitions(0))
		p.addOffsets(3, g)
		p.commit(3, nonMember(g), again.offsets(at(1, 3)))
		p.endAndAwait(true)
		c.fetchOffsets(9, true, query(g))
		q.add(3, again.partitions(1))
		q.endAndAwait(true)
		c.describeTxn(y)
	})

	// redpanda-data/redpanda#5543 and #22330: a rebalancing group missed the end of a transaction, so its offsets
	// stayed unstable forever.
	add("bugs/transaction-ends-in-a-rebalance", func(r *Run) {
		x, g := r.ID("x"), r.ID("g")
		t := r.newTopic("t", 2)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		a, b := r.Conn("a"), r.Conn("b")
		m1, gen := a.joinAloneV3(g, "m1")
		me := func() committer { return committer{group: g, member: m1, generation: gen} }
		p := a.beginWithGroup(x, "pid", g)
		p.commit(3, me(), t.offsets(at(0, 1), at(1, 1)))
		m2 := awaitJoinAs(b.join(9, joinOptions{Group: g}), "m2").MemberID
		second := b.join(9, joinOptions{Group: g, Member: m2})
		r.awaitRebalance(g)
		second.NotePending(300 * time.Millisecond)
		r.Note("preparing")
		a.fetchOffsetsBothWays(g, t, 0, 1)
		p.endAndAwait(true)
		a.fetchOffsetsBothWays(g, t, 0, 1)
		p.addOffsets(3, g)
		p.commit(3, me(), t.offsets(at(0, 2)))
		Wait[*kmsg.JoinGroupResponse](a.join(9, joinOptions{Group: g, Member: m1}))
		gen = Wait[*kmsg.JoinGroupResponse](second).Generation
		r.Note("completing")
		a.fetchOffsetsBothWays(g, t, 0, 1)
		p.endAndAwait(false)
		a.fetchOffsetsBothWays(g, t, 0, 1)
		p.addOffsets(3, g)
		p.commit(3, me(), t.offsets(at(0, 3)))
		a.commitAs(8, me(), t.offsets(at(1, 9)))
		p.endAndAwait(true)
		a.fetchOffsetsBothWays(g, t, 0, 1)
		r.Note("the same with transactions of version 2")
		q := a.newProducer(5, r.ID("y"), time.Minute, "pid of y")
		q.commit(5, me(), t.offsets(at(1, 4)))
		q.end(5, true)
		q.awaitCompletion()
		a.fetchOffsetsBothWays(g, t, 0, 1)
		awaitSync(a.sync(5, g, m1, gen, map[string]string{m1: "one", m2: "two"}))
		awaitSync(b.sync(5, g, m2, gen, nil))
		b.heartbeat(4, g, m2, "", gen)
		a.fetchOffsetsBothWays(g, t, 0, 1)
	})

	// KAFKA-17754, redpanda-data/redpanda#1398: a late request of a completed transaction ended or extended the next
	// one.
	add("bugs/late-requests-of-the-transaction-before", func(r *Run) {
		x, g := r.ID("x"), r.ID("g")
		t := r.newTopic("t", 2)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(5, x, time.Minute, "pid")
		for n, commit := range []bool{true, false} {
			old := p.withEpoch(p.epoch)
			p.commit(5, nonMember(g), t.offsets(at(0, int64(n))))
			p.end(5, commit)
			p.awaitCompletion()
			p.commit(5, nonMember(g), t.offsets(at(0, int64(10+n))))
			r.Note("the next transaction is under way")
			for _, how := range []bool{true, false} {
				for _, v := range []int16{5, 4, 3} {
					old.withEpoch(old.epoch).end(v, how)
				}
			}
			old.commit(5, nonMember(g), t.offsets(at(1, 20)))
			old.commit(3, nonMember(g), t.offsets(at(1, 21)))
			old.add(3, t.partitions(1))
			old.addOffsets(4, g)
			c.addPartitionsBatch(5, old.batchEntry(false, t.partitions(1)))
			c.describeTxn(x)
			c.fetchOffsetsBothWays(g, t, 0, 1)
			p.end(5, true)
			p.awaitCompletion()
			c.fetchOffsetsBothWays(g, t, 0, 1)
		}
	})

	// confluentinc/librdkafka#3866, compatibility tests of tansu-io/tansu: large assignments caused endless
	// rebalances, or arrived empty, truncated or at the wrong member.
	add("bugs/assignments-byte-for-byte", func(r *Run) {
		g := r.newGroupWithOffset("g")
		members := r.newClassicMembers(g, joinOptions{}, joinOptions{}, joinOptions{})
		r.stabilize(members...)
		var bytesOf [][]byte
		for i, n := range []int{624_000, 0, 70_000} {
			bytesOf = append(bytesOf, pseudoRandomBytes(n, byte(i)))
		}
		metadata := pseudoRandomBytes(50_000, 9)
		r.Note("m3 joins with 50 kB of metadata, the leader is told them")
		var lead *kmsg.JoinGroupResponse
		r.Quiet(func() {
			req := members[2].joinRequest()
			req.Protocols[0].Metadata = metadata
			f3 := members[2].c.Send(9, req)
			r.awaitGroupState(g, "PreparingRebalance", 3)
			f1, f2 := members[0].join(), members[1].join()
			lead = members[0].awaitJoin(f1)
			members[1].awaitJoin(f2)
			members[2].awaitJoin(f3)
		})
		for _, m := range lead.Members {
			if m.MemberID == members[2].Member {
				r.noteEqual("m3's metadata", m.ProtocolMetadata, metadata)
			}
		}
		sync := func(m *classicMember, req *kmsg.SyncGroupRequest, want []byte) {
			var resp *kmsg.SyncGroupResponse
			r.Quiet(func() { resp = awaitSync(m.c.Send(5, req)) })
			r.Note("%s syncs: %s", m.label, showCode(resp.ErrorCode))
			r.noteEqual(m.label+"'s assignment", resp.MemberAssignment, want)
		}
		req := members[0].syncRequest()
		for i, m := range members {
			addAssignment(req, m.Member, string(bytesOf[i]))
		}
		sync(members[0], req, bytesOf[0])
		for i, m := range members[1:] {
			sync(m, m.syncRequest(), bytesOf[i+1])
		}
		r.Note("and once more, as when the answer was lost")
		for i, m := range members {
			sync(m, m.syncRequest(), bytesOf[i])
			m.heartbeat()
		}
		var described kmsg.DescribeGroupsResponseGroup
		r.Quiet(func() { described = members[0].c.describeGroups(5, g).Groups[0] })
		r.Note("described as %s", described.State)
		for i, m := range members {
			for _, dm := range described.Members {
				if dm.MemberID == m.Member {
					r.noteEqual(m.label+"'s assignment", dm.MemberAssignment, bytesOf[i])
				}
			}
		}
		members[1].commit(3)
	})
}

func pseudoRandomBytes(n int, seed byte) []byte {
	b := make([]byte, n)
	x := uint32(seed) + 1
	for i := range b {
		x = x*1664525 + 1013904223
		b[i] = byte(x >> 24)
	}
	return b
}

// noteEqual notes the length and checksum of got, and whether it equals want.
func (r *Run) noteEqual(what string, got, want []byte) {
	r.Note("%s: %d bytes, checksum %08x, the same: %t", what, len(got), crc32.ChecksumIEEE(got), bytes.Equal(got, want))
}

// The bugs/crash/ scenarios replay public bug reports that involve a restart. The better/ scenarios replay bugs of
// Kafka 4.4.0 itself. Their transcripts show the correct behavior, and each comment gives the transcript's origin.

func init() {
	// redpanda-data/redpanda#4900: deleted groups and offsets came back after a restart.
	add("bugs/crash/deleted-stays-deleted", func(r *Run) {
		var ids []string
		for _, s := range []string{"offsets", "members", "part", "kept", "pending", "consumers"} {
			ids = append(ids, r.ID(s))
			r.awaitGroupCoordinator(r.ID(s))
		}
		offsets, members, part, kept, pending, consumers := ids[0], ids[1], ids[2], ids[3], ids[4], ids[5]
		x := r.ID("x")
		t := r.newTopic("t", 3)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		m, gen := c.joinAloneV3(members, "m")
		c.commitAs(8, committer{group: members, member: m, generation: gen}, t.offsets(at(0, 1)))
		c.leave(members, m)
		for _, g := range []string{offsets, part, kept, pending} {
			c.commitAs(8, nonMember(g), t.offsets(at(0, 1), at(1, 2)))
		}
		epoch := c.joinConsumerGroup(consumers, "member-1", 3, t)
		c.summarize("OffsetCommit v9 by member-1", func() kmsg.Response {
			return c.commitAs(9, committer{group: consumers, member: "member-1", generation: epoch}, t.offsets(at(2, 3)))
		})
		r.Quiet(func() { c.consumerHeartbeat(consumers, "member-1", -1) })
		p := c.newProducer(4, x, 10*time.Minute, "pid")
		p.addOffsets(3, pending)
		p.commit(3, nonMember(pending), t.offsets(at(2, 4)))
		c.deleteGroups(2, offsets, members, pending, consumers)
		c.deleteOffsets(part, t.partitions(1))
		all := func() {
			c := r.Conn("a")
			for _, g := range ids {
				c.fetchOffsets(8, false, query(g))
				c.describeGroups(6, g)
			}
			c.fetchOffsets(8, true, query(pending, t.partitions(0, 1, 2)))
			c.noteGroups(5, nil, nil)
		}
		all()
		r.restartAndAwait(ids, []string{x})
		all()
		c = r.Conn("a")
		p.c = c
		r.Note("the transaction commits nothing into the deleted group")
		p.endAndAwait(true)
		c.fetchOffsets(8, true, query(pending, t.partitions(0, 1, 2)))
		r.Note("the ids begin anew")
		c.commitAs(9, committer{group: offsets, member: "m", generation: 1}, t.offsets(at(0, 5)))
		c.commitAs(9, nonMember(offsets), t.offsets(at(1, 5)))
		c.fetchOffsets(8, false, query(offsets))
		c.heartbeat(4, members, m, "", gen)
		c.joinAloneV3(members, "m again")
	})

	// redpanda-data/redpanda#9850, apache/kafka#5689, #5690 and #6401, compatibility tests of tansu-io/tansu:
	// committed offsets lost their leader epochs, metadata or expiry times, or got wrong ones.
	add("bugs/crash/epochs-metadata-and-expiry", func(r *Run) {
		g := r.ID("g")
		t := r.newTopic("t", 9)
		r.awaitGroupCoordinator(g)
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(partitionOffset{0, baseOffset, 5, "five"}, partitionOffset{1, 0, 0, ""},
			partitionOffset{2, baseOffset, -1, "ä 漢字 \x00 \n"}))
		c.commitAs(5, nonMember(g), t.offsets(partitionOffset{3, baseOffset + 1, 7, "v5 has no epoch"}))
		req := commitRequest(9, nonMember(g), t.offsets(at(4, 1)))
		req.Topics[0].Partitions[0].Metadata = nil
		Do[*kmsg.OffsetCommitResponse](c, 9, req)
		who := nonMember(g)
		c.commitAs(2, who, t.offsets(at(5, 2)))
		who.retention = time.Hour
		c.commitAs(3, who, t.offsets(at(6, 3)))
		r.Note("committed again without a limit")
		who.retention = 5 * time.Second
		c.commitAs(4, who, t.offsets(at(7, 4)))
		c.commitAs(6, nonMember(g), t.offsets(partitionOffset{7, baseOffset + 5, 2, "no limit"}))
		all := func() {
			c := r.Conn("a")
			for _, v := range []int16{1, 2, 4, 5, 7, 8, 9} {
				c.fetchOffsets(v, false, query(g, t.partitions(0, 1, 2, 3, 4, 5, 6, 7)))
				if v > 1 {
					c.fetchOffsets(v, false, query(g))
				}
			}
		}
		all()
		r.Note("and one that is to expire")
		who.retention = 5 * time.Second
		c.commitAs(4, who, t.offsets(partitionOffset{8, baseOffset + 6, -1, "short"}))
		r.restartAndAwait([]string{g}, nil)
		r.Until("the offset has expired", func() bool { return r.Conn("a").offsetIs(g, t, 8, -1) })
		all()
	})

	// redpanda-data/redpanda#31483, apache/kafka#15183: a restart changed which of several commits for a partition was
	// the latest.
	add("bugs/crash/plain-and-transactional-offsets", func(r *Run) {
		x, y, z, g := r.ID("x"), r.ID("y"), r.ID("z"), r.ID("g")
		t := r.newTopic("t", 7)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x, y, z)
		c := r.Conn("a")
		open := func(id, label string) *txn {
			p := c.newProducer(4, id, 10*time.Minute, label)
			p.addOffsets(3, g)
			return p
		}
		p, q, s := open(x, "pid of x"), open(y, "pid of y"), open(z, "pid of z")
		r.Note("0: pending, plain, end; 1: plain, pending, end; 2: two transactions, the later one ends first; 3: aborted")
		c.commitAs(8, nonMember(g), t.offsets(at(1, 1)))
		p.commit(3, nonMember(g), t.offsets(at(0, 1), at(1, 2), at(2, 1), at(3, 1)))
		q.commit(3, nonMember(g), t.offsets(at(2, 2), at(3, 2)))
		c.commitAs(8, nonMember(g), t.offsets(at(0, 2)))
		q.endAndAwait(true)
		p.endAndAwait(true)
		p.addOffsets(3, g)
		p.commit(3, nonMember(g), t.offsets(at(3, 3)))
		p.endAndAwait(false)
		r.Note("4: open; 5: open over an offset that is to expire; 6: expires")
		who := nonMember(g)
		who.retention = 100 * time.Millisecond
		s.commit(3, nonMember(g), t.offsets(at(4, 4), at(5, 5)))
		c.commitAs(4, who, t.offsets(at(5, 6), at(6, 7)))
		r.Until("6 has expired", func() bool { return c.offsetIs(g, t, 6, -1) })
		all := func() { r.Conn("a").fetchOffsetsBothWays(g, t, 0, 1, 2, 3, 4, 5, 6) }
		all()
		r.restartAndAwait([]string{g}, []string{x, y, z})
		all()
		s.c = r.Conn("a")
		s.c.describeTxn(z)
		s.endAndAwait(true)
		r.Note("5 was committed to later than it was pending, so that offset counts, and expires")
		r.Until("5 has expired", func() bool { return r.Conn("a").offsetIs(g, t, 5, -1) })
		all()
	})

	// apache/kafka#23204: in transaction.version 2, a commit after an abort by the coordinator must fence the
	// producer. Kafka 4.4.0 returns INVALID_TXN_STATE, which is fatal for clients. The transcript is Kafka's, with
	// this one code edited.
	add("better/commit-after-an-abort-by-the-coordinator", func(r *Run) {
		x, g := r.ID("x"), r.ID("g")
		t := r.newTopic("t", 1)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(5, x, time.Second, "pid")
		p.commit(5, nonMember(g), t.offsets(at(0, 1)))
		r.Until("the transaction has timed out", func() bool {
			return c.describeTxn(x).TransactionStates[0].State == "CompleteAbort"
		})
		p.end(5, true)
		c.describeTxn(x)
		c.fetchOffsets(8, true, query(g, t.partitions(0)))
		r.Note("it starts anew")
		p = c.newProducer(5, x, time.Minute, "pid")
		p.commit(5, nonMember(g), t.offsets(at(0, 2)))
		p.end(5, true)
		p.awaitCompletion()
		c.fetchOffsets(8, true, query(g, t.partitions(0)))
		r.Note("a commit that it had heard of is still a retry")
		p.withEpoch(p.epoch-1).end(5, true)
	})

	// A static member repeats its join, because it has missed the response. Kafka 4.4.0 returns UNRELEASED_INSTANCE_ID,
	// which is fatal for clients. The transcript is Kafka's, with the first response in place of the second one.
	add("better/static-member-repeats-its-join", func(r *Run) {
		g := r.newCalmGroup()
		m := g.consumer("m1", "i1")
		m.join(g.t.name)
		m.join(g.t.name)
		g.consumer("twin", "i1").join(g.t.name)
	})

	// apache/kafka#22096: a producer with an exhausted epoch gets a new producer id, and a retry must get the same
	// one. Kafka 4.4.0 fences the retry after a restart. The transcript is from a Kafka that did not restart.
	// One code is edited: Kafka answers the commit with INVALID_PRODUCER_ID_MAPPING, which Flink does not survive.
	add("better/crash/last-epoch-asked-for-again", func(r *Run) {
		x := r.ID("x")
		r.awaitProducerIDs(x)
		p := r.producerAtLastEpoch(r.Conn("a"), x, "pid")
		next := func() *kmsg.InitProducerIDResponse {
			return awaitProducerID(r.Conn("a").initID(4, &x, time.Minute, p.pid, p.epoch), "pid")
		}
		next()
		r.restartAndAwait(nil, []string{x})
		p = &txn{r.Conn("a"), x, p.pid, p.epoch}
		n := next()
		r.Note("another one with the old id is not mistaken for it")
		awaitProducerID(p.c.initID(4, &x, time.Minute, p.pid, p.epoch-1), "pid")
		p.end(3, true)
		p.addOffsets(3, r.ID("g"))
		p.pid, p.epoch = n.ProducerID, n.ProducerEpoch
		p.addOffsets(3, r.ID("g"))
		p.endAndAwait(false)
	})

	// After a restart, Kafka 4.4.0 treats a partition without a known leader as deleted, skips its marker and
	// completes the transaction. Committed offsets then never appear, and aborted ones stay pending. The transcript is
	// from a Kafka that did not restart.
	add("better/crash/markers-come-after-a-restart", func(r *Run) {
		x, y, v, w, g := r.ID("x"), r.ID("y"), r.ID("v"), r.ID("w"), r.ID("g")
		t := r.newTopic("t", 4)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x, y, v, w)
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(at(0, 1), at(1, 1), at(2, 1), at(3, 1)))
		px, pv := c.newProducer(4, x, 5*time.Minute, "pid of x"), c.newProducer(4, v, 5*time.Minute, "pid of v")
		py, pw := c.newProducer(5, y, 5*time.Minute, "pid of y"), c.newProducer(5, w, 4*time.Second, "pid of w")
		for i, p := range []*txn{px, pv} {
			p.addOffsets(3, g)
			p.commit(3, nonMember(g), t.offsets(at(int32(i), 2)))
		}
		for i, p := range []*txn{py, pw} {
			p.commit(5, nonMember(g), t.offsets(at(int32(i)+2, 2)))
		}
		r.Note("x and y commit, v aborts, w is left to its timeout")
		px.end(3, true)
		pv.end(3, false)
		py.end(5, true)
		r.restartAndAwait([]string{g}, []string{x, y, v, w})
		c = r.Conn("a")
		for _, p := range []*txn{px, pv, py, pw} {
			p.c = c
			p.awaitCompletion()
			c.describeTxn(p.id)
		}
		c.fetchOffsetsBothWays(g, t, 0, 1, 2, 3)
		r.Note("w is fenced")
		pw.commit(5, nonMember(g), t.offsets(at(3, 3)))
		pw.addOffsets(4, g)
		r.Note("the others go on")
		for i, p := range []*txn{px, pv} {
			p.addOffsets(3, g)
			p.commit(3, nonMember(g), t.offsets(at(int32(i), 4)))
			p.endAndAwait(true)
		}
		py.commit(5, nonMember(g), t.offsets(at(2, 4)))
		py.end(5, false)
		py.awaitCompletion()
		c.fetchOffsetsBothWays(g, t, 0, 1, 2, 3)
	})
}

// restartAndAwait restarts the server, and waits until it coordinates some groups and transactional ids.
func (r *Run) restartAndAwait(groups, txns []string) {
	r.Restart(groups...)
	if len(txns) > 0 {
		r.awaitProducerIDs(txns...)
	}
}
