//go:build kafka && full

package difftest

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// txnIDs is the number of transactional ids of a sequence. The slots use these ids in turn.
const txnIDs = 2

// producer is the producer id and epoch that a client received.
type producer struct {
	id    int64
	epoch int16
}

func (s *sequence) txnID(i int) string { return fmt.Sprint(s.prefix, "x", i%txnIDs) }

// pid formats a producer id for the comparison.
func (t *target) pid(id int64) string {
	if n, ok := t.pids[id]; ok {
		return "«" + n + "»"
	}
	if id < 100 || id == unknownID {
		return fmt.Sprint(id)
	}
	return "«new pid»"
}

const unknownID = 1 << 50

// learnProducer stores the producer id and epoch that a response assigns.
func (t *target) learnProducer(o *op, a answer) {
	p := producer{-1, -1}
	switch r := a.resp.(type) {
	case *kmsg.InitProducerIDResponse:
		if r.ErrorCode == 0 {
			p = producer{r.ProducerID, r.ProducerEpoch}
		}
	case *kmsg.EndTxnResponse:
		if r.ErrorCode == 0 {
			p = producer{r.ProducerID, r.ProducerEpoch}
		}
	}
	if p.id < 0 {
		return
	}
	if t.pids[p.id] == "" {
		t.pids[p.id] = fmt.Sprintf("p%d", a.op)
	}
	all := &t.producers[o.slot%txnIDs]
	if n := len(*all); n == 0 || (*all)[n-1] != p {
		*all = append(*all, p)
	}
}

// waitCompleted waits until no transaction of the sequence is in a Prepare state. In such a state, responses depend on
// timing.
func (t *target) waitCompleted(prefix string) error {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	for i := range txnIDs {
		req.TransactionalIDs = append(req.TransactionalIDs, fmt.Sprint(prefix, "x", i))
	}
	return until("a transaction does not complete", func() (bool, error) {
		resp, err := rig.Ask[*kmsg.DescribeTransactionsResponse](t.addr, req)
		return !slices.ContainsFunc(resp.TransactionStates, func(s kmsg.DescribeTransactionsResponseTransactionState) bool {
			return strings.HasPrefix(s.State, "Prepare")
		}), err
	})
}

// ownProducer mostly returns the client's current producer. Sometimes it returns an earlier one, or one that does not
// exist.
func (d *draw) ownProducer() producer {
	all := d.t.producers[d.o.slot%txnIDs]
	p := producer{-1, -1}
	if len(all) > 0 {
		p = all[len(all)-1]
	}
	if d.misbehaves(8) && len(all) > 1 {
		p = all[len(all)-2]
	}
	if d.misbehaves(12) {
		p.epoch += pick[int16](d, 1, -1, 2)
	}
	if d.misbehaves(20) {
		p = pick(d, producer{-1, -1}, producer{-1, p.epoch}, producer{p.id, -1}, producer{unknownID, 0})
	}
	return p
}

// producer returns the result of ownProducer, or sometimes the producer of the other transactional id.
func (d *draw) producer() producer {
	p := d.ownProducer()
	if others := d.t.producers[(d.o.slot+1)%txnIDs]; d.misbehaves(20) && len(others) > 0 {
		p = others[len(others)-1]
	}
	return p
}

func (d *draw) transactionalID() string {
	if d.misbehaves(25) {
		return pick(d, d.s.txnID(d.o.slot+1), d.s.prefix+"unknown", "")
	}
	return d.s.txnID(d.o.slot)
}

func (d *draw) init() kmsg.Request {
	r := kmsg.NewPtrInitProducerIDRequest()
	id := d.transactionalID()
	r.TransactionalID, r.TransactionTimeoutMillis = &id, pick[int32](d, 60_000, 60_000, 30_000)
	if d.s.timed {
		r.TransactionTimeoutMillis = shortTransaction
	}
	r.ProducerID, r.ProducerEpoch = -1, -1
	if d.IntN(2) == 0 {
		p := d.producer()
		r.ProducerID, r.ProducerEpoch = p.id, p.epoch
	}
	if d.misbehaves(20) {
		r.TransactionTimeoutMillis = pick[int32](d, 0, -1, 900_000, 900_001)
	}
	return r
}

func (d *draw) addPartitions() kmsg.Request {
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	p := d.producer()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch = d.transactionalID(), p.id, p.epoch
	for range d.IntN(3) + 1 {
		t := kmsg.NewAddPartitionsToTxnRequestTopic()
		t.Topic = pick(d, "dt-a", "dt-b", d.s.topic, d.s.topic, d.s.topic)
		if d.s.changesTopics && d.IntN(2) == 0 {
			t.Topic = d.ownTopic()
		}
		if d.misbehaves(12) {
			t.Topic = pick(d, "dt-missing", "", "__consumer_offsets", "__transaction_state", "__share_group_state")
		}
		for range d.IntN(3) {
			part := int32(0)
			switch t.Topic {
			case "dt-a", d.s.ownName(0), d.s.ownName(1):
				part = d.partition()
			case d.s.topic:
				part = int32(d.IntN(logPartitions))
			}
			t.Partitions = append(t.Partitions, part)
		}
		r.Topics = append(r.Topics, t)
	}
	if d.o.version < 4 {
		return r
	}
	b := kmsg.NewPtrAddPartitionsToTxnRequest()
	one := kmsg.NewAddPartitionsToTxnRequestTransaction()
	one.TransactionalID, one.ProducerID, one.ProducerEpoch, one.VerifyOnly = r.TransactionalID, p.id, p.epoch, d.IntN(3) == 0
	for _, t := range r.Topics {
		if !strings.HasPrefix(t.Topic, "__") {
			one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
	}
	b.Transactions = append(b.Transactions, one)
	if d.IntN(3) == 0 && one.TransactionalID != d.s.txnID(d.o.slot+1) { // Kafka's brokers ask for several transactional ids in one request
		b.Transactions = append(b.Transactions, d.verification())
	}
	return b
}

// verification returns an entry for an AddPartitionsToTxn request, with the sequence's other transactional id.
func (d *draw) verification() kmsg.AddPartitionsToTxnRequestTransaction {
	v := kmsg.NewAddPartitionsToTxnRequestTransaction()
	v.TransactionalID, v.VerifyOnly, v.ProducerID = d.s.txnID(d.o.slot+1), d.IntN(3) > 0, -1
	if others := d.t.producers[(d.o.slot+1)%txnIDs]; len(others) > 0 {
		p := others[len(others)-1]
		v.ProducerID, v.ProducerEpoch = p.id, p.epoch
	}
	v.Topics = append(v.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: "dt-a", Partitions: []int32{d.partition(), int32(d.IntN(4))}},
		kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: d.s.topic, Partitions: []int32{int32(d.IntN(logPartitions))}})
	return v
}

func (d *draw) addOffsets() kmsg.Request {
	r := kmsg.NewPtrAddOffsetsToTxnRequest()
	p := d.producer()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Group = d.transactionalID(), p.id, p.epoch, d.group()
	return r
}

func (d *draw) txnCommit() kmsg.Request {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	// Here the producer always belongs to the transactional id, because Kafka does not check the id if the partition
	// knows the producer.
	p := d.ownProducer()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Group = d.s.txnID(d.o.slot), p.id, p.epoch, d.group()
	r.Generation, r.MemberID = -1, ""
	if d.IntN(2) == 0 {
		r.Generation, r.MemberID, r.InstanceID = d.generation(), d.member(), d.instance()
	}
	c := d.commit().(*kmsg.OffsetCommitRequest)
	for _, ct := range c.Topics {
		t := kmsg.NewTxnOffsetCommitRequestTopic()
		t.Topic, t.TopicID = ct.Topic, ct.TopicID
		for _, cp := range ct.Partitions {
			t.Partitions = append(t.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{
				Partition: cp.Partition, Offset: cp.Offset, LeaderEpoch: cp.LeaderEpoch, Metadata: cp.Metadata,
			})
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

func (d *draw) endTxn() kmsg.Request {
	r := kmsg.NewPtrEndTxnRequest()
	p := d.producer()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit = d.transactionalID(), p.id, p.epoch, d.IntN(3) > 0
	return r
}

func (d *draw) describeTxns() kmsg.Request {
	r := kmsg.NewPtrDescribeTransactionsRequest()
	r.TransactionalIDs = []string{d.s.txnID(0), d.s.txnID(1)}
	if d.misbehaves(4) {
		r.TransactionalIDs = append(r.TransactionalIDs, d.transactionalID(), "")
	}
	return r
}

func (d *draw) listTxns() kmsg.Request {
	r := kmsg.NewPtrListTransactionsRequest()
	r.DurationFilterMillis = pick[int64](d, -1, -1, -2, 1<<40, 1<<50, math.MaxInt64) // the duration of a new transaction depends on timing
	if d.misbehaves(4) {
		p := d.s.prefix + pick(d, ".*", "x0", "x[01]|", "x", "(")
		r.TransactionalIDPattern = &p
	}
	for range pick(d, 0, 0, 1, 2) {
		r.StateFilters = append(r.StateFilters, pick(d, "Ongoing", "Empty", "CompleteCommit", "CompleteAbort", "ongoing", "junk", ""))
	}
	for range pick(d, 0, 0, 1, 2) {
		r.ProducerIDFilters = append(r.ProducerIDFilters, d.producer().id)
	}
	return r
}
