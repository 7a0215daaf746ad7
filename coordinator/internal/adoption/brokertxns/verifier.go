// Package brokertxns verifies the writes of producers that use transaction version 1, if the broker owns their transactional id.
// With transaction.partition.verification.enable=false, a late write would otherwise open a transaction that never ends.
//
// The requests of these producers pass through kcoord. So a Verifier sees which partitions and groups a producer adds to its
// transaction, and when the producer ends the transaction. The Verifier asks the broker's coordinator about a write only if it
// has not seen that coordinator accept the write's partition or group. It asks with the request that a broker would send, and
// refuses the write if the coordinator says so. A missing answer is no reason to refuse, because Kafka, too, continues an open
// transaction without its coordinator.
//
// A write can also be delayed on its way from kcoord to the broker. So the Verifier counts the writes in flight. If one may
// arrive after the end of its transaction, the Verifier stores that risk in the shard of the transactional id. If the shard
// cannot store it, the client's request gets NOT_COORDINATOR.
package brokertxns

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/entity"
)

const (
	// maxSize limits how many transactional ids, partitions and groups the Verifier tracks in total. Above this limit, the
	// Verifier forgets them all, as it does after an election.
	maxSize    = 200_000
	askTimeout = 2 * time.Second
)

// Coordinator sends a request to the broker that coordinates a group or transactional id.
type Coordinator func(context.Context, entity.Name, kmsg.Request) (kmsg.Response, error)

// Options are the parts of the node that a Verifier uses.
type Options struct {
	Coordinator       Coordinator
	OffsetsPartitions func() (int, error)       // returns the partition count of the broker's __consumer_offsets
	NoteDoubt         func(txn.NoteDoubt) error // records that partitions may get late records; returns when that is durable
	Log               zerolog.Logger
}

// Verifier tracks the transactions that the broker coordinates, and verifies their writes. It stores hashes instead of ids and
// topic names, because clients can make those very long. It is safe for concurrent use.
type Verifier struct {
	o    Options
	seed maphash.Seed

	mu   sync.Mutex
	byID map[uint64]*transaction
	size int
}

// transaction is the latest transaction of a transactional id.
type transaction struct {
	// targets has the hashes of the partitions and groups that the producer has tried to add. The value is true once the broker's
	// coordinator has accepted the target. The map is nil after EndTxn or InitProducerId.
	targets map[uint64]bool
	end     txn.Action // the action (commit, abort or InitProducerId) that set the field targets to nil
	// producer is the producer id and epoch of the latest request other than InitProducerId. Requests with the same producer id
	// and an earlier epoch change nothing.
	producer txn.Producer
	writes
}

// hasTried reports whether the producer has tried to add all targets to this transaction.
func (t *transaction) hasTried(targets []uint64) bool {
	for _, one := range targets {
		if _, has := t.targets[one]; !has {
			return false
		}
	}
	return true
}

// target is a partition or a group to which a producer writes.
type target struct {
	producer     txn.Producer
	topic, group string
	partition    int32
}

// New returns a Verifier that knows no transaction.
func New(o Options) *Verifier {
	return &Verifier{o: o, seed: maphash.MakeSeed(), byID: map[uint64]*transaction{}}
}

// Check must see each request before the request goes to the broker. It calls reply with an error code, which is 0 if the request
// may go on. Check does not block. If a write has ReportsEnd set and is not refused, it then counts as in flight.
func (v *Verifier) Check(ctx context.Context, r txn.Pass, reply func(code int16)) {
	id, targets := maphash.String(v.seed, r.TransactionalID), v.targetsOf(r)
	t, needsCheck := v.follow(id, r, targets)
	switch {
	case !needsCheck:
		reply(0)
	case r.Action == txn.ActCommit || r.Action == txn.ActAbort:
		go func() { reply(v.checkEnd(ctx, id, t, r)) }()
	default:
		go func() { reply(v.checkWrite(ctx, id, t, r, targets)) }()
	}
}

func (v *Verifier) checkEnd(ctx context.Context, id uint64, t *transaction, r txn.Pass) int16 {
	code := v.prepareEnd(ctx, id, r)
	v.mu.Lock()
	defer v.mu.Unlock()
	if code == 0 && v.byID[id] == t {
		t.isLost, t.isUnknown = false, false
	}
	return code
}

func (v *Verifier) checkWrite(ctx context.Context, id uint64, t *transaction, r txn.Pass, targets []uint64) int16 {
	code := v.ask(ctx, r)
	if code == 0 && t.end == txn.ActAbort { // the abort is on its way to the coordinator, so its marker may overtake the write
		code = v.noteDoubt(r, v.topicsOf(r))
	}
	if code != 0 && r.ReportsEnd {
		v.EndWrite(txn.EndWrite{TransactionalID: r.TransactionalID})
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if code == 0 && v.byID[id] == t && t.targets != nil {
		t.isLost = t.isLost || r.Action == txn.ActCommitOffsets && !t.hasTried(targets)
		v.add(t, targets, true)
	}
	return code
}

func (v *Verifier) targetsOf(r txn.Pass) (all []uint64) {
	if r.Group != "" {
		all = append(all, maphash.Comparable(v.seed, target{producer: r.Producer, group: r.Group}))
	}
	if r.Topics != nil {
		for topic, partition := range r.Topics.All() {
			all = append(all, maphash.Comparable(v.seed, target{producer: r.Producer, topic: topic, partition: partition}))
		}
	}
	return all
}

// follow records a request, and reports whether it needs a check. A write needs one if it goes to a partition or group that may
// not be part of its transaction. An EndTxn needs one if a write may arrive after it.
func (v *Verifier) follow(id uint64, r txn.Pass, targets []uint64) (t *transaction, needsCheck bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.size > maxSize {
		v.byID, v.size = map[uint64]*transaction{}, 0
	}
	t = v.byID[id]
	isWrite := r.Action == txn.ActWrite || r.Action == txn.ActCommitOffsets
	isZombie := t != nil && r.Producer.ID == t.producer.ID && r.Producer.Epoch < t.producer.Epoch
	switch {
	case r.Action == txn.ActAddImplicit, isZombie && !isWrite:
		return t, false
	case r.Action == txn.ActAdded:
		if t != nil && t.hasTried(targets) { // otherwise the broker's response belongs to an earlier transaction
			v.add(t, targets, true)
		}
		return t, false
	case r.Action == txn.ActInit:
		return v.replace(id, nil, r.Action), false
	case t == nil || r.Producer != t.producer && !isZombie:
		// The Verifier knows all partitions and groups of a producer epoch only if it has seen the InitProducerId that began the
		// epoch.
		isNewEpoch := t != nil && t.end == txn.ActInit && (r.Action == txn.ActAddPartitions || r.Action == txn.ActAddOffsets)
		t = v.replace(id, map[uint64]bool{}, 0)
		t.producer, t.isLost, t.isUnknown = r.Producer, t.isLost && !isNewEpoch, !isNewEpoch
	}
	switch r.Action {
	case txn.ActCommit, txn.ActAbort:
		t = v.replace(id, nil, r.Action)
		if needsCheck = t.mayArriveAfter(r); !needsCheck {
			t.isLost, t.isUnknown = false, false
		}
	case txn.ActAddPartitions, txn.ActAddOffsets:
		if t.targets == nil {
			t = v.replace(id, map[uint64]bool{}, 0)
		}
		v.add(t, targets, false)
	case txn.ActWrite, txn.ActCommitOffsets:
		if r.ReportsEnd {
			t.inFlight++
		} else if len(targets) > 0 { // the write comes through a follower node of kcoord 0.7.0, which does not report when a write ends
			t.isUnknown = true
		}
		needsCheck = slices.ContainsFunc(targets, func(one uint64) bool { return !t.targets[one] })
	default:
	}
	return t, needsCheck
}

// REQUIRES mu.
func (v *Verifier) replace(id uint64, targets map[uint64]bool, end txn.Action) *transaction {
	t := &transaction{targets: targets, end: end, producer: state.NoProducer}
	if old := v.byID[id]; old != nil {
		v.size -= 1 + len(old.targets)
		t.producer, t.writes = old.producer, old.writes
	}
	v.size++
	v.byID[id] = t
	return t
}

// REQUIRES mu.
func (v *Verifier) add(t *transaction, targets []uint64, isAccepted bool) {
	v.size -= len(t.targets)
	for _, one := range targets {
		t.targets[one] = t.targets[one] || isAccepted
	}
	v.size += len(t.targets)
}

// ask asks the broker's coordinator to verify a write, and returns the error code of its refusal, or 0. A broker before Kafka 3.6
// gets an older version of the request, which has no transactional id and changes nothing.
func (v *Verifier) ask(ctx context.Context, r txn.Pass) int16 {
	question := kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: r.TransactionalID, ProducerID: int64(r.Producer.ID), ProducerEpoch: int16(r.Producer.Epoch), VerifyOnly: true,
	}
	for _, t := range v.topicsOf(r) {
		question.Topics = append(question.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: txn.NameAtBroker(t.Name), Partitions: t.Partitions})
	}
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Transactions = append(req.Transactions, question)
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	resp, err := v.o.Coordinator(ctx, entity.Name{Kind: entity.Txn, ID: r.TransactionalID}, req)
	if answer, is := resp.(*kmsg.AddPartitionsToTxnResponse); is && err == nil && len(answer.Transactions) == 1 {
		return refusalIn(answer.Transactions[0])
	}
	return 0
}

func (v *Verifier) topicsOf(r txn.Pass) txn.Topics {
	if r.Topics != nil {
		return *r.Topics
	}
	count, err := v.o.OffsetsPartitions()
	if err != nil {
		return nil
	}
	return txn.Topics{{Name: txn.BrokerOffsetsTopic, Partitions: []int32{entity.Partition(r.Group, count)}}}
}

func refusalIn(answer kmsg.AddPartitionsToTxnResponseTransaction) int16 {
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			switch p.ErrorCode {
			case kerr.TransactionAbortable.Code, kerr.InvalidTxnState.Code, kerr.ProducerFenced.Code, kerr.InvalidProducerIDMapping.Code,
				kerr.ConcurrentTransactions.Code:
				return p.ErrorCode
			}
		}
	}
	return 0
}
