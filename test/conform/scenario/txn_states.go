package scenario

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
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
		req.TransactionalIDs = []string{x, r.ID("stranger"), x, ""}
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
