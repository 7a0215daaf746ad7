package scenario

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("crash/pending-offsets", func(r *Run) {
		g, h := r.ID("g"), r.ID("h")
		x, y, z := r.ID("x"), r.ID("y"), r.ID("z")
		t := r.newTopic("t", 4)
		r.awaitGroupCoordinator(g)
		r.awaitGroupCoordinator(h)
		r.awaitProducerIDs(x, y, z)
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(partitionOffset{0, baseOffset + 1, 5, "before"}, at(1, 2)))
		p, q := c.beginWithGroup(x, "pid of x", g), c.beginWithGroup(y, "pid of y", g)
		p.commit(3, nonMember(g), t.offsets(partitionOffset{1, baseOffset + 11, 6, "in x"}, at(2, 12)))
		q.commit(3, nonMember(g), t.offsets(partitionOffset{0, baseOffset + 13, 6, "in y"}, at(3, 14)))
		s := c.newProducer(5, z, time.Minute, "pid of z")
		s.commit(5, nonMember(h), t.offsets(partitionOffset{0, baseOffset + 15, 6, "in z"}))
		show := func() {
			c = r.Conn("a")
			for _, stable := range []bool{false, true} {
				c.fetchOffsets(8, stable, query(g, t.partitions(0, 1, 2, 3)), query(h, t.partitions(0)))
				c.fetchOffsets(8, stable, query(g), query(h))
			}
		}
		describe := func() {
			for _, id := range []string{x, y, z} {
				c.describeTxn(id)
			}
		}
		show()
		describe()
		r.Restart(g, h)
		reconnectProducers(p, q, s)
		show()
		describe()
		r.Note("x is committed")
		p.endAndAwait(true)
		show()
		r.Note("y is aborted")
		q.endAndAwait(false)
		show()
		r.Note("z is committed")
		s.end(5, true)
		s.awaitCompletion()
		show()
		r.Restart(g, h)
		reconnectProducers(p, q, s)
		show()
		describe()
	})

	add("crash/deleted-while-pending", func(r *Run) {
		g, h, x := r.ID("g"), r.ID("h"), r.ID("x")
		t := r.newTopic("t", 3)
		r.awaitGroupCoordinator(g)
		r.awaitGroupCoordinator(h)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(at(0, 1), at(1, 1)))
		c.commitAs(8, nonMember(h), t.offsets(at(0, 2), at(1, 2)))
		p := c.beginWithGroup(x, "pid", g)
		p.addOffsets(3, h)
		p.commit(3, nonMember(g), t.offsets(at(0, 11), at(1, 11)))
		p.commit(3, nonMember(h), t.offsets(at(0, 12), at(1, 12)))
		r.Note("one of g's offsets is deleted, and all of h; one of h is committed again")
		c.deleteOffsets(g, t.partitions(0))
		c.deleteGroups(2, h)
		c.commitAs(8, nonMember(h), t.offsets(at(2, 3)))
		show := func() {
			c = r.Conn("a")
			c.fetchOffsets(8, false, query(g, t.partitions(0, 1, 2)), query(h, t.partitions(0, 1, 2)))
			c.fetchOffsets(8, true, query(g, t.partitions(0, 1, 2)), query(h, t.partitions(0, 1, 2)))
		}
		show()
		r.Restart(g, h)
		reconnectProducers(p)
		show()
		r.Note("the transaction goes on with h, and is committed")
		p.commit(3, nonMember(h), t.offsets(at(1, 13)))
		show()
		p.endAndAwait(true)
		show()
		r.Restart(g, h)
		show()
	})

	add("crash/ongoing-transactions", func(r *Run) {
		g := r.ID("g")
		x, y, z := r.ID("x"), r.ID("y"), r.ID("z")
		t := r.newTopic("t", 4)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x, y, z)
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(at(0, 1)))
		p := c.newProducer(4, x, 5*time.Minute, "pid of x")
		p.add(3, t.partitions(1, 3))
		p.addOffsets(3, g)
		c.describeTxn(x)
		r.Note("y and z time out after 5 s")
		q, s := c.newProducer(4, y, 5*time.Second, "pid of y"), c.newProducer(5, z, 5*time.Second, "pid of z")
		q.add(3, t.partitions(0))
		q.addOffsets(3, g)
		q.commit(3, nonMember(g), t.offsets(at(0, 2)))
		s.commit(5, nonMember(g), t.offsets(at(2, 3)))
		r.Restart(g)
		reconnectProducers(p, q, s)
		c = r.Conn("a")
		r.Note("x goes on")
		c.describeTxn(x)
		p.add(3, t.partitions(2))
		p.withEpoch(p.epoch-1).add(3, t.partitions(0))
		c.describeTxn(x)
		for _, id := range []string{y, z} {
			r.Until("a transaction has timed out", func() bool {
				return c.describeTxn(id).TransactionStates[0].State == "CompleteAbort"
			})
			c.describeTxn(id)
		}
		r.Until("its offset is no longer pending", func() bool {
			ps := c.fetchOffsets(8, true, query(g, t.partitions(0, 2))).Groups[0].Topics[0].Partitions
			return ps[0].ErrorCode == 0 && ps[1].ErrorCode == 0
		})
		c.fetchOffsets(8, true, query(g, t.partitions(0, 2)))
		r.Note("its producer is fenced")
		for v := int16(0); v <= 3; v++ {
			q.add(v, t.partitions(0))
			q.addOffsets(v, g)
			q.end(v, true)
			q.end(v, false)
		}
		q = c.newProducer(4, y, time.Minute, "pid of y")
		q.add(3, t.partitions(0))
		r.Restart(g)
		reconnectProducers(p, q)
		c = r.Conn("a")
		r.Note("fenced or not, so it stays")
		c.describeTxn(x)
		c.describeTxn(y)
		q.withEpoch(q.epoch-1).end(3, true)
		q.endAndAwait(true)
		p.endAndAwait(false)
		c.describeTxn(x)
		c.describeTxn(y)
	})

	add("crash/producer-ids-and-epochs", func(r *Run) {
		x, y, z := r.ID("x"), r.ID("y"), r.ID("z")
		t := r.newTopic("t", 1)
		r.awaitProducerIDs(x, y, z)
		c := r.Conn("a")
		seen := map[int64]bool{}
		p := c.newProducer(4, x, time.Minute, "pid of x")
		seen[p.pid] = true
		p = c.newProducer(4, x, time.Minute, "pid of x")
		c.noteFreshProducerIDs(50, seen)
		r.Restart()
		reconnectProducers(p)
		c = r.Conn("a")
		c.noteFreshProducerIDs(50, seen)
		r.Note("epochs go on where they were")
		c.describeTxn(x)
		p.add(3, t.partitions(0))
		p.endAndAwait(true)
		old := *p
		p.epoch = awaitProducerID(c.initID(4, &x, time.Minute, p.pid, p.epoch), "pid of x").ProducerEpoch
		awaitProducerID(c.initID(4, &x, time.Minute, p.pid, 0), "pid of x")
		awaitProducerID(c.initID(4, &x, time.Minute, p.pid, p.epoch+1), "pid of x")
		q := c.newProducer(5, y, time.Minute, "pid of y")
		r.Note("y has an id of its own: %t", !seen[q.pid])
		seen[q.pid] = true
		for i := range 2 {
			r.Restart()
			if i == 1 {
				r.Note("another restart, with nothing done in between")
			}
		}
		reconnectProducers(p, &old, q)
		c = r.Conn("a")
		c.noteFreshProducerIDs(50, seen)
		old.add(3, t.partitions(0))
		old.end(3, true)
		p.add(3, t.partitions(0))
		p.end(3, false)
		p.awaitCompletion()
		awaitProducerID(c.initID(4, &x, time.Minute, -1, -1), "pid of x")
		awaitProducerID(c.initID(5, &y, time.Minute, q.pid, q.epoch), "pid of y")
		s := c.newProducer(4, z, time.Minute, "pid of z")
		r.Note("z has an id of its own: %t", !seen[s.pid])
		for _, id := range []string{x, y, z} {
			c.describeTxn(id)
		}
	})

	add("crash/end-just-before", func(r *Run) {
		g, h := r.ID("g"), r.ID("h")
		t := r.newTopic("t", 4)
		ids := []string{r.ID("w"), r.ID("x"), r.ID("y"), r.ID("z")}
		r.awaitGroupCoordinator(g)
		r.awaitGroupCoordinator(h)
		r.awaitProducerIDs(ids...)
		c := r.Conn("a")
		c.commitAs(8, nonMember(g), t.offsets(at(0, 1), at(1, 1), at(2, 1), at(3, 1)))
		c.commitAs(8, nonMember(h), t.offsets(at(0, 2), at(1, 2), at(2, 2), at(3, 2)))
		r.Note("w and x produce and commit offsets as of transaction version 1, y and z only offsets as of 2; w and y are committed")
		var ps []*txn
		for i, id := range ids {
			part := int32(i)
			p := c.newProducer(5, id, time.Minute, "pid of "+string("wxyz"[i]))
			ps = append(ps, p)
			if i < 2 {
				p.add(3, t.partitions(part))
				p.addOffsets(3, g)
				p.addOffsets(3, h)
				p.produce(r.dialLeader("leader", t.name, part), 11, t, part, 0, "a", "b")
				p.commit(3, nonMember(g), t.offsets(at(part, 11)))
				p.commit(3, nonMember(h), t.offsets(at(part, 12)))
			} else {
				p.commit(5, nonMember(g), t.offsets(at(part, 11)))
				p.commit(5, nonMember(h), t.offsets(at(part, 12)))
			}
		}
		var futures []*Future
		for i, p := range ps {
			req := kmsg.NewPtrEndTxnRequest()
			req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = p.id, p.pid, p.epoch, i%2 == 0
			futures = append(futures, c.Send([]int16{3, 3, 5, 5}[i], req))
		}
		for i, f := range futures {
			resp := Wait[*kmsg.EndTxnResponse](f)
			if i >= 2 {
				ps[i].pid, ps[i].epoch = resp.ProducerID, resp.ProducerEpoch
			}
		}
		r.Restart(g, h)
		reconnectProducers(ps...)
		show := func() {
			c = r.Conn("a")
			for _, p := range ps {
				p.awaitCompletion()
				c.describeTxn(p.id)
			}
			r.fetchManyGroups(true, g, h)
			c.fetchOffsets(8, true, query(g, t.partitions(0, 1, 2, 3)), query(h, t.partitions(0, 1, 2, 3)))
			r.noteCommittedRecords(t, 0)
			r.noteCommittedRecords(t, 1)
		}
		show()
		r.Note("the next transactions")
		for i, p := range ps {
			part := int32(i)
			if i < 2 {
				p.add(3, t.partitions(part))
				var e int16 // the offset can vary, because a marker may be written twice
				r.Quiet(func() { e = p.produce(r.dialLeader("leader", t.name, part), 11, t, part, 2, "c") })
				r.Note("one more record in partition %d: %s", part, showCode(e))
				p.addOffsets(3, g)
				p.commit(3, nonMember(g), t.offsets(at(part, 21)))
				p.end(3, i%2 == 1)
			} else {
				p.commit(5, nonMember(g), t.offsets(at(part, 21)))
				p.end(5, i%2 == 1)
			}
		}
		r.Restart(g, h)
		reconnectProducers(ps...)
		show()
	})
}

// noteCommittedRecords notes what a read_committed consumer sees of a partition. It merges equal batches, because the
// coordinator may repeat a marker after a crash.
func (r *Run) noteCommittedRecords(t topicRef, partition int32) {
	c := r.dialLeader("leader", t.name, partition)
	var p kmsg.FetchResponseTopicPartition
	r.Quiet(func() { p = c.fetch(t.name, partition, true) })
	_, seen := r.describeBatches(p.RecordBatches)
	seen = slices.Compact(seen)
	var aborted []string
	for _, a := range p.AbortedTransactions {
		aborted = append(aborted, fmt.Sprint(r.showProducerID(a.ProducerID)))
	}
	r.Note("%s-%d: %s; %s; aborted: %q; all decided: %t", r.showText(t.name), partition,
		showCode(p.ErrorCode), strings.Join(seen, ", "), aborted, p.LastStableOffset == p.HighWatermark)
}

// noteFreshProducerIDs requests n producer ids, and notes how many of them were assigned before.
func (c *Conn) noteFreshProducerIDs(n int, seen map[int64]bool) {
	known := 0
	c.r.Quiet(func() {
		for range n {
			id := Wait[*kmsg.InitProducerIDResponse](c.initID(4, nil, time.Minute, -1, -1)).ProducerID
			if id < 0 || seen[id] {
				known++
			}
			seen[id] = true
		}
	})
	c.r.Note("%d producer ids, %d of them given out before", n, known)
}
