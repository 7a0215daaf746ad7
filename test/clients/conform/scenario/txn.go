package scenario

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	add("txn/init-without-id", func(r *Run) {
		r.awaitProducerIDs()
		c := r.Conn("a")
		for v := int16(0); v <= 5; v++ {
			awaitProducerID(c.initID(v, nil, time.Minute, -1, -1), fmt.Sprintf("pid of v%d", v))
		}
		r.Note("no timeout is looked at")
		awaitProducerID(c.initID(4, nil, 0, -1, -1), "pid 1")
		awaitProducerID(c.initID(4, nil, -1, -1, -1), "pid 2")
		last := awaitProducerID(c.initID(4, nil, time.Hour, -1, -1), "pid 3")
		r.Note("nor what it had before")
		awaitProducerID(c.initID(4, nil, time.Minute, last.ProducerID, 0), "pid 4")
		awaitProducerID(c.initID(4, nil, time.Minute, last.ProducerID, -1), "pid 5")
	})

	add("txn/init-again-bumps-epoch", func(r *Run) {
		x, y := r.ID("x"), r.ID("y")
		r.awaitProducerIDs(x, y)
		c := r.Conn("a")
		for v := int16(0); v <= 5; v++ {
			awaitProducerID(c.initID(v, &x, time.Minute, -1, -1), "pid")
		}
		c.describeTxn(x)
		awaitProducerID(c.initID(5, &y, time.Minute, -1, -1), "pid of y")
		c.describeTxn(y)
	})

	add("txn/init-timeouts", func(r *Run) {
		x := r.ID("x")
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		const maxTimeout = 900000 * time.Millisecond
		for _, v := range []int16{0, 3, 4, 5} {
			for _, d := range []time.Duration{0, -1 * time.Millisecond, maxTimeout + time.Millisecond} {
				awaitProducerID(c.initID(v, &x, d, -1, -1), "pid")
			}
		}
		c.describeTxn(x)
		awaitProducerID(c.initID(4, &x, time.Millisecond, -1, -1), "pid")
		awaitProducerID(c.initID(4, &x, maxTimeout, -1, -1), "pid")
		r.Note("the empty string is no transactional id")
		empty := ""
		for _, v := range []int16{0, 4, 5} {
			awaitProducerID(c.initID(v, &empty, time.Minute, -1, -1), "pid")
		}
	})

	add("txn/init-with-expected-epoch", func(r *Run) {
		x := r.ID("x")
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(4, x, time.Minute, "pid")
		other := awaitProducerID(c.initID(4, nil, time.Minute, -1, -1), "other pid").ProducerID
		for _, v := range []int16{3, 4, 5} {
			r.Note("v%d: current, then the one before, future, another producer's", v)
			resp := awaitProducerID(c.initID(v, &x, time.Minute, p.pid, p.epoch), "pid")
			awaitProducerID(c.initID(v, &x, time.Minute, p.pid, p.epoch), "pid")
			p.epoch = resp.ProducerEpoch
			awaitProducerID(c.initID(v, &x, time.Minute, p.pid, p.epoch), "pid")
			awaitProducerID(c.initID(v, &x, time.Minute, p.pid, p.epoch-1), "pid")
			awaitProducerID(c.initID(v, &x, time.Minute, p.pid, p.epoch+2), "pid")
			awaitProducerID(c.initID(v, &x, time.Minute, other, 0), "pid")
			awaitProducerID(c.initID(v, &x, time.Minute, p.pid, -1), "pid")
			awaitProducerID(c.initID(v, &x, time.Minute, -1, p.epoch), "pid")
			p.epoch = c.describeTxn(x).TransactionStates[0].ProducerEpoch
		}
	})

	add("txn/init-aborts-what-is-ongoing", func(r *Run) {
		x := r.ID("x")
		t := r.newTopic("t", 1)
		r.awaitProducerIDs(x)
		a, b := r.Conn("a"), r.Conn("b")
		p := a.newProducer(4, x, time.Minute, "pid")
		p.add(3, t.partitions(0))
		awaitProducerID(b.initID(4, &x, time.Minute, -1, -1), "pid")
		p.awaitCompletion()
		b.describeTxn(x)
		q := b.newProducer(4, x, time.Minute, "pid")
		r.Note("the first producer is fenced")
		for _, v := range []int16{0, 1, 2, 3} {
			p.add(v, t.partitions(0))
			p.addOffsets(v, r.ID("g"))
			p.end(v, true)
		}
		p.end(4, false)
		p.end(5, false)
		awaitProducerID(a.initID(3, &x, time.Minute, p.pid, p.epoch), "pid")
		awaitProducerID(a.initID(4, &x, time.Minute, p.pid, p.epoch), "pid")
		r.Note("the second is not")
		q.add(3, t.partitions(0))
		q.end(3, true)
		q.awaitCompletion()
		b.describeTxn(x)
	})

	add("txn/add-partitions", func(r *Run) {
		x := r.ID("x")
		t, u, none := r.newTopic("t", 3), r.newTopic("u", 1), topicRef{name: r.ID("none")}
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(4, x, time.Minute, "pid")
		other := &txn{c, x, awaitProducerID(c.initID(4, nil, time.Minute, -1, -1), "other pid").ProducerID, p.epoch}
		unknown := &txn{c, r.ID("unknown"), p.pid, p.epoch}
		for v := int16(0); v <= 3; v++ {
			p.add(v, t.partitions(0), none.partitions(0, 1), u.partitions(0))
			p.add(v, t.partitions(7))
			other.add(v, t.partitions(0))
			unknown.add(v, t.partitions(0))
			p.withEpoch(p.epoch+1).add(v, t.partitions(0))
			p.withEpoch(p.epoch-1).add(v, t.partitions(0))
		}
		c.describeTxn(x)
		p.add(0, t.partitions(0))
		p.add(1, t.partitions(0, 1))
		p.add(2, t.partitions(0, 1), u.partitions(0))
		p.add(3, t.partitions(2))
		c.describeTxn(x)
		p.add(3)
		p.endAndAwait(true)
		c.describeTxn(x)
	})

	add("txn/add-partitions-in-batches", func(r *Run) {
		x, y := r.ID("x"), r.ID("y")
		t, none := r.newTopic("t", 3), topicRef{name: r.ID("none")}
		r.awaitProducerIDs(x, y)
		c := r.Conn("a")
		p, q := c.newProducer(4, x, time.Minute, "pid of x"), c.newProducer(4, y, time.Minute, "pid of y")
		for _, v := range []int16{4, 5} {
			r.Note("v%d", v)
			c.addPartitionsBatch(v, p.batchEntry(false, t.partitions(0)), q.withEpoch(q.epoch+1).batchEntry(false, t.partitions(1)))
			c.addPartitionsBatch(v, p.batchEntry(false, t.partitions(0, 1)), q.batchEntry(false, t.partitions(2)))
			c.addPartitionsBatch(v, p.batchEntry(true, t.partitions(0, 2)), q.batchEntry(true, t.partitions(2)))
			c.addPartitionsBatch(v, p.batchEntry(true, none.partitions(0)), q.batchEntry(false, none.partitions(0), t.partitions(0)))
			c.addPartitionsBatch(v, p.withEpoch(p.epoch+1).batchEntry(true, t.partitions(0)),
				(&txn{c, y, p.pid, p.epoch}).batchEntry(true, t.partitions(2)))
			c.describeTxn(x)
			c.describeTxn(y)
			p.endAndAwait(true)
			q.endAndAwait(false)
			c.addPartitionsBatch(v, p.batchEntry(true, t.partitions(0)), q.batchEntry(true, t.partitions(2)))
		}
	})

	add("txn/add-offsets", func(r *Run) {
		x, g, h := r.ID("x"), r.ID("g"), r.ID("h")
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(4, x, time.Minute, "pid")
		other := &txn{c, x, awaitProducerID(c.initID(4, nil, time.Minute, -1, -1), "other pid").ProducerID, p.epoch}
		for v := int16(0); v <= 4; v++ {
			other.addOffsets(v, g)
			(&txn{c, r.ID("unknown"), p.pid, p.epoch}).addOffsets(v, g)
			p.withEpoch(p.epoch+1).addOffsets(v, g)
			p.withEpoch(p.epoch-1).addOffsets(v, g)
			(&txn{c, "", p.pid, p.epoch}).addOffsets(v, g)
		}
		c.describeTxn(x)
		p.addOffsets(4, g)
		p.addOffsets(0, g)
		p.addOffsets(3, g)
		c.describeTxn(x)
		p.endAndAwait(false)
		c.describeTxn(x)
		c.describeGroups(6, g)
		r.Note("adding a group does not make it")
		c.describeGroups(6, h)
	})

	add("txn/end-of-nothing", func(r *Run) {
		x := r.ID("x")
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(4, x, time.Minute, "pid")
		for v := int16(0); v <= 5; v++ {
			p.end(v, true)
			if v < 5 {
				p.end(v, false)
			}
		}
		c.describeTxn(x)
		r.Note("v5 may abort nothing and is given an epoch for it")
		p.end(5, false)
		p.awaitCompletion()
		c.describeTxn(x)
		r.Note("an id nobody initialised, another's producer id, other epochs")
		other := awaitProducerID(c.initID(4, nil, time.Minute, -1, -1), "other pid").ProducerID
		for v := int16(0); v <= 5; v++ {
			(&txn{c, r.ID("unknown"), p.pid, p.epoch}).end(v, true)
			(&txn{c, x, other, p.epoch}).end(v, true)
			(&txn{c, "", p.pid, p.epoch}).end(v, true)
			p.withEpoch(p.epoch+1).end(v, true)
			p.withEpoch(p.epoch-2).end(v, true)
		}
	})

	add("txn/end-twice-and-the-other-way", func(r *Run) {
		x := r.ID("x")
		t := r.newTopic("t", 1)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(4, x, time.Minute, "pid")
		for _, commit := range []bool{true, false} {
			for _, v := range []int16{0, 3, 4} {
				p.add(3, t.partitions(0))
				p.withEpoch(p.epoch+1).end(v, commit)
				p.withEpoch(p.epoch-1).end(v, commit)
				p.end(v, commit)
				p.awaitCompletion()
				p.end(v, commit)
				p.end(v, !commit)
				c.describeTxn(x)
			}
		}
	})

	add("txn/end-v5-gives-the-next-epoch", func(r *Run) {
		x := r.ID("x")
		t := r.newTopic("t", 1)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(5, x, time.Minute, "pid")
		for _, commit := range []bool{true, false, true} {
			c.addPartitionsBatch(5, p.batchEntry(false, t.partitions(0)))
			old := *p
			p.end(5, commit)
			p.awaitCompletion()
			c.describeTxn(x)
			r.Note("with the epoch before: a retry, and the other way")
			old.end(5, commit)
			old = *p.withEpoch(p.epoch - 1)
			old.end(5, !commit)
			c.addPartitionsBatch(5, old.batchEntry(false, t.partitions(0)))
		}
		awaitProducerID(c.initID(5, &x, time.Minute, -1, -1), "pid")
	})

	add("txn/timeout-aborts-and-fences", func(r *Run) {
		t := r.newTopic("t", 1)
		g := r.ID("g")
		r.awaitGroupCoordinator(g)
		c := r.Conn("a")
		for _, v := range []int16{0, 1, 2, 3, 4} {
			x := r.ID(fmt.Sprintf("x%d", v))
			r.awaitProducerIDs(x)
			p := c.newProducer(min(v, 4), x, 500*time.Millisecond, fmt.Sprintf("pid %d", v))
			if v < 4 {
				p.add(v, t.partitions(0))
			} else {
				c.addPartitionsBatch(v, p.batchEntry(false, t.partitions(0)))
			}
			r.Until("it is aborted", func() bool {
				return c.describeTxn(x).TransactionStates[0].State == "CompleteAbort"
			})
			c.describeTxn(x)
			if v < 4 {
				p.add(v, t.partitions(0))
			} else {
				c.addPartitionsBatch(v, p.batchEntry(false, t.partitions(0)))
			}
			p.addOffsets(v, g)
			p.end(v, true)
			p.end(v, false)
			awaitProducerID(c.initID(max(3, v), &x, time.Minute, p.pid, p.epoch), "pid")
			q := c.newProducer(4, x, time.Minute, "pid")
			q.add(3, t.partitions(0))
			q.end(3, true)
		}
	})

	add("txn/describe", func(r *Run) {
		x, g := r.ID("x"), r.ID("g")
		t, u := r.newTopic("t", 3), r.newTopic("u", 1)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		c.describeTxn(x)
		p := c.newProducer(4, x, time.Minute, "pid")
		c.describeTxn(x)
		p.add(3, t.partitions(2, 0))
		c.describeTxn(x)
		p.add(3, u.partitions(0))
		p.addOffsets(3, g)
		c.describeTxn(x)
		p.endAndAwait(true)
		c.describeTxn(x)
		p.add(3, t.partitions(1))
		c.describeTxn(x)
		p.endAndAwait(false)
		c.describeTxn(x)
		c.newProducer(4, x, time.Minute, "pid")
		c.describeTxn(x)
		req := kmsg.NewPtrDescribeTransactionsRequest()
		req.TransactionalIDs = []string{x, r.ID("unknown"), x, ""}
		Do[*kmsg.DescribeTransactionsResponse](c, 0, req)
	})

	add("txn/list-by-state-and-producer", func(r *Run) {
		x, y, z := r.ID("x"), r.ID("y"), r.ID("z")
		t := r.newTopic("t", 1)
		r.awaitProducerIDs(x, y, z)
		c := r.Conn("a")
		p, q := c.newProducer(4, x, time.Minute, "pid of x"), c.newProducer(4, y, time.Minute, "pid of y")
		c.newProducer(4, z, time.Minute, "pid of z")
		p.add(3, t.partitions(0))
		q.add(3, t.partitions(0))
		q.endAndAwait(true)
		for v := int16(0); v <= 2; v++ {
			c.listTransactions(v, nil, nil, -1, "")
			c.listTransactions(v, []string{"Ongoing"}, nil, -1, "")
			c.listTransactions(v, []string{"CompleteCommit", "Empty"}, nil, -1, "")
			c.listTransactions(v, []string{"CompleteAbort"}, nil, -1, "")
			c.listTransactions(v, []string{"Ongoing", "Nonsense"}, nil, -1, "")
			c.listTransactions(v, []string{"Nonsense", "ongoing"}, nil, -1, "")
			c.listTransactions(v, nil, []int64{p.pid, q.pid}, -1, "")
			c.listTransactions(v, []string{"CompleteCommit"}, []int64{p.pid, q.pid}, -1, "")
		}
		p.endAndAwait(false)
		c.listTransactions(0, []string{"CompleteAbort"}, nil, -1, "")
	})

	add("txn/list-by-duration-and-pattern", func(r *Run) {
		x, y, z := r.ID("x"), r.ID("y"), r.ID("xx")
		t := r.newTopic("t", 1)
		r.awaitProducerIDs(x, y, z)
		c := r.Conn("a")
		p, q := c.newProducer(4, x, time.Minute, "pid of x"), c.newProducer(4, y, time.Minute, "pid of y")
		p.add(3, t.partitions(0))
		r.Sleep(1500 * time.Millisecond)
		c.newProducer(4, z, time.Minute, "pid of xx").add(3, t.partitions(0))
		q.add(3, t.partitions(0))
		q.endAndAwait(true)
		ongoing := []string{"Ongoing"}
		for v := int16(0); v <= 2; v++ {
			for _, d := range []time.Duration{0, time.Second, time.Hour} {
				c.summarize(fmt.Sprintf("ListTransactions v%d of those ongoing for %s", v, d), func() kmsg.Response {
					return c.listTransactions(v, ongoing, nil, d, "")
				})
			}
		}
		for _, pattern := range []string{x, x + "+", r.ID(".*"), r.ID("[xy]"), r.ID("nothing"), ".*", "(", ""} {
			c.listTransactions(2, nil, nil, -1, pattern)
		}
		c.listTransactions(2, ongoing, []int64{q.pid}, -1, r.ID(".*"))
		c.listTransactions(2, ongoing, []int64{p.pid}, -1, r.ID(".*"))
	})

	add("txn/what-may-come-right-after-the-end", func(r *Run) {
		x := r.ID("x")
		t := r.newTopic("t", 8)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		p := c.newProducer(5, x, time.Minute, "pid")
		retry := func(what string, try func() int16) {
			r.retryWhileConcurrent(what, try)
			c.describeTxn(x)
		}
		for _, v := range []int16{3, 5} {
			r.Note("EndTxn v%d, whatever comes next is at most told to wait", v)
			p.add(3, t.partitions(0, 1, 2, 3, 4, 5, 6, 7))
			p.end(v, true)
			retry("the next transaction begins", func() int16 {
				return p.add(3, t.partitions(1)).Topics[0].Partitions[0].ErrorCode
			})
			p.end(v, false)
			retry("the end is told again", func() int16 {
				again := p.withEpoch(p.epoch)
				if v >= 5 {
					again.epoch--
				}
				return again.end(v, false).ErrorCode
			})
			p.add(3, t.partitions(0, 1, 2, 3, 4, 5, 6, 7))
			p.end(v, true)
			retry("the id is initialised again", func() int16 {
				resp := Wait[*kmsg.InitProducerIDResponse](c.initID(4, &x, time.Minute, -1, -1))
				p.epoch = resp.ProducerEpoch
				return resp.ErrorCode
			})
		}
	})

	add("txn/produce-then-commit-or-abort", func(r *Run) {
		x := r.ID("x")
		t := r.newTopic("t", 2)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		l := r.dialLeader("leader", t.name, 0)
		p := c.newProducer(4, x, time.Minute, "pid")
		var sequence int32
		for i, v := range []int16{9, 10, 11, 11} {
			p.add(3, t.partitions(0))
			p.produce(l, v, t, 0, sequence, fmt.Sprint("a", i), fmt.Sprint("b", i))
			p.produce(l, v, t, 0, sequence+2, fmt.Sprint("c", i))
			sequence += 3
			if i == 0 {
				l.noteRecords(t, 0, false)
			}
			l.noteRecords(t, 0, true)
			p.endAndAwait(i != 1)
			l.noteRecords(t, 0, true)
		}
		l.noteRecords(t, 0, false)
		p.add(3, t.partitions(1))
		r.Note("a partition in which nothing was written gets its marker all the same")
		p.endAndAwait(true)
		r.dialLeader("leader of 1", t.name, 1).noteRecords(t, 1, true)
	})

	add("txn/produce-v12-adds-the-partition", func(r *Run) {
		x, g := r.ID("x"), r.ID("g")
		t := r.newTopic("t", 1)
		r.awaitGroupCoordinator(g)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		l := r.dialLeader("leader", t.name, 0)
		p := c.newProducer(5, x, time.Minute, "pid")
		p.produce(l, 12, t, 0, 0, "a", "b")
		c.describeTxn(x)
		p.produce(l, 12, t, 0, 2, "c")
		p.end(5, true)
		p.awaitCompletion()
		l.noteRecords(t, 0, true)
		r.Note("sequences begin anew with the epoch")
		p.produce(l, 12, t, 0, 0, "d")
		p.commit(5, nonMember(g), t.offsets(at(0, 1)))
		c.describeTxn(x)
		l.noteRecords(t, 0, true)
		c.fetchOffsets(9, true, query(g, t.partitions(0)))
		p.end(5, false)
		p.awaitCompletion()
		l.noteRecords(t, 0, true)
		c.fetchOffsets(9, true, query(g, t.partitions(0)))
		p.produce(l, 12, t, 0, 0, "e")
		p.commit(5, nonMember(g), t.offsets(at(0, 2)))
		p.end(5, true)
		p.awaitCompletion()
		l.noteRecords(t, 0, true)
		c.fetchOffsets(9, true, query(g, t.partitions(0)))
	})
}
