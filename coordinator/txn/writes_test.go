package txn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
)

// partition is a fake partition. Like Kafka's, it ends transactions and recognises duplicates, but does not check
// whether a record's transaction is open.
type partition struct {
	producer  Producer // the latest
	sequence  int      // of its latest record in this epoch; -1: none
	open      []string
	committed []string
}

// append writes a record. It reports whether the record is in the partition, from this call or from an earlier one.
func (p *partition) append(r write) bool {
	if r.producer.Epoch < p.producer.Epoch {
		return false
	}
	if r.producer != p.producer {
		p.producer, p.sequence = r.producer, -1
	}
	if r.sequence == p.sequence+1 {
		p.sequence++
		p.open = append(p.open, r.value)
	}
	return r.sequence <= p.sequence
}

func (p *partition) mark(e SendMarkers) {
	if e.Attempt.Producer.Epoch < p.producer.Epoch {
		return
	}
	if e.Attempt.Producer != p.producer {
		p.producer, p.sequence = e.Attempt.Producer, -1
	}
	if e.Commit {
		p.committed = append(p.committed, p.open...)
	}
	p.open = nil
}

// write is a Produce of one record.
type write struct {
	producer   Producer
	sequence   int
	value      string
	unanswered bool // the connection broke, or kcoord crashed: the record may still arrive
}

// v1Producer writes in transaction version 1, one record at a time.
type v1Producer struct {
	t    *rapid.T
	h    *harness
	to   partition
	wire []write // in flight, in no order

	me        Producer
	sequence  int    // of the next record
	unwritten string // the record without an acknowledgement
	values    int
	txn       []string // its open transaction's records
	committed []string // all committed records

	isEpochOver bool // an abort has ended the epoch, and the producer has not got its next one
	mayBeFenced bool // kcoord has crashed meanwhile, at transaction.version 0
}

func (p *v1Producer) initialise(own bool) {
	r := kmsg.NewPtrInitProducerIDRequest()
	id := "x"
	r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch = &id, 60_000, -1, -1
	if own {
		r.ProducerID, r.ProducerEpoch = int64(p.me.ID), int16(p.me.Epoch)
	}
	resp := p.h.do(Init{InitProducerIDRequest: r}).(*kmsg.InitProducerIDResponse)
	if resp.ErrorCode != none {
		p.t.Fatalf("InitProducerId of %v: %s", p.me, shardtest.CodeName(resp.ErrorCode))
	}
	p.isEpochOver, p.mayBeFenced = false, false
	p.me, p.sequence, p.unwritten = Producer{ID: ProducerID(resp.ProducerID), Epoch: Epoch(resp.ProducerEpoch)}, 0, ""
}

// send sends a record, and begins a transaction if none is open. It repeats a record without an acknowledgement.
func (p *v1Producer) send() {
	if slices.ContainsFunc(p.wire, func(w write) bool { return !w.unanswered }) {
		return // a response is pending
	}
	if len(p.txn) == 0 {
		r := kmsg.NewAddPartitionsToTxnRequestTransaction()
		r.TransactionalID, r.ProducerID, r.ProducerEpoch = "x", int64(p.me.ID), int16(p.me.Epoch)
		r.Topics = []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0}}}
		added := p.h.do(AddPartitions{AddPartitionsToTxnRequestTransaction: &r}).(*kmsg.AddPartitionsToTxnResponseTransaction)
		switch c := added.Topics[0].Partitions[0].ErrorCode; {
		case c == none:
		case c == concurrentTransactions:
			return
		case c == unknownProducerID: // the producer's epoch is over
			p.initialise(true)
			return
		case c == producerFenced && p.mayBeFenced:
			p.mark()
			p.initialise(false)
			return
		default:
			p.t.Fatalf("AddPartitionsToTxn of %v: %s", p.me, shardtest.CodeName(c))
		}
	}
	if p.unwritten == "" {
		p.values++
		p.unwritten = fmt.Sprint("r", p.values)
		p.txn = append(p.txn, p.unwritten)
	}
	v := p.h.do(BeginWrite{TransactionalID: "x", Producer: p.me, Topics: []Topic{{Name: "t", Partitions: []int32{0}}}}).(WriteVerdict)
	if !v.Counted {
		p.t.Fatalf("a Produce of %v was refused: %+v", p.me, v)
	}
	p.wire = append(p.wire, write{producer: p.me, sequence: p.sequence, value: p.unwritten})
}

// arrive lets a record reach the partition. The producer gets a response if its connection still exists.
func (p *v1Producer) arrive(i int) {
	w := p.wire[i]
	p.wire = slices.Delete(p.wire, i, i+1)
	written := p.to.append(w)
	if w.unanswered {
		return
	}
	p.h.do(EndWrite{TransactionalID: "x", Producer: w.producer})
	if written && w.producer == p.me && w.value == p.unwritten {
		p.sequence, p.unwritten = p.sequence+1, ""
	}
}

func (p *v1Producer) lose(i int) {
	if !p.wire[i].unanswered {
		p.wire[i].unanswered = true
		p.h.do(EndWrite{TransactionalID: "x", Producer: p.wire[i].producer, Unanswered: true})
	}
}

// end ends the transaction. A producer commits only if all records were acknowledged.
func (p *v1Producer) end(commit bool) {
	if len(p.txn) == 0 || commit && p.unwritten != "" {
		return
	}
	r := kmsg.NewPtrEndTxnRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit = "x", int64(p.me.ID), int16(p.me.Epoch), commit
	resp := p.h.do(End{EndTxnRequest: r, TransactionVersion: 1}).(*kmsg.EndTxnResponse)
	if resp.ErrorCode != none && (commit || resp.ErrorCode != unknownProducerID) {
		p.t.Fatalf("EndTxn of %v: %s", p.me, shardtest.CodeName(resp.ErrorCode))
	}
	if commit {
		p.committed = append(p.committed, p.txn...)
	}
	p.txn, p.unwritten, p.isEpochOver = nil, "", resp.ErrorCode == unknownProducerID
}

func (p *v1Producer) mark() {
	e, is := p.h.markers["x"]
	if !is {
		return
	}
	delete(p.h.markers, "x")
	p.to.mark(e)
	p.h.do(MarkersDone{TransactionalID: "x", Attempt: e.Attempt})
}

func (p *v1Producer) crash() {
	for i := range p.wire {
		p.wire[i].unanswered = true
	}
	p.mayBeFenced = p.h.cfg.TransactionVersion == 0 && p.isEpochOver
	p.h.open()
}

// TestLateRecords lets records arrive late, with broken connections and crashes. Exactly the records of committed
// transactions must be committed, and their producer may only be fenced at transaction.version 0.
func TestLateRecords(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := &v1Producer{t: t, h: newHarness(t.Fatalf), to: partition{producer: Producer{Epoch: -1}}}
		p.h.cfg.TransactionVersion = rapid.Int16Range(0, 2).Draw(t, "transaction.version")
		p.h.open()
		p.initialise(false)
		some := func(t *rapid.T, f func(int)) {
			if len(p.wire) > 0 {
				f(rapid.IntRange(0, len(p.wire)-1).Draw(t, "record"))
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"send":           func(*rapid.T) { p.send() },
			"arrive":         func(t *rapid.T) { some(t, p.arrive) },
			"lose":           func(t *rapid.T) { some(t, p.lose) },
			"commit":         func(*rapid.T) { p.end(true) },
			"abort":          func(*rapid.T) { p.end(false) },
			"abort and mark": func(*rapid.T) { p.end(false); p.mark() },
			"mark":           func(*rapid.T) { p.mark() },
			"crash":          func(*rapid.T) { p.crash() },
		})
		p.end(false)
		for len(p.wire) > 0 {
			p.arrive(0)
		}
		p.mark()
		if len(p.to.open) > 0 {
			t.Fatalf("the transaction of %v was never ended", p.to.open)
		}
		if !slices.Equal(p.to.committed, p.committed) {
			t.Fatalf("committed: %v, want %v", p.to.committed, p.committed)
		}
	})
}
