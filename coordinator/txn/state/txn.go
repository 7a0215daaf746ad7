package state

import (
	"fmt"
	"math"
	"time"

	"github.com/kcoord/kcoord/txnlog"
)

// Txn is the latest transaction of a transactional id, as stored in a TransactionLogValue. It is immutable.
type Txn struct {
	Status   Status
	Producer Producer
	// Previous is the producer id before the current one, as long as the producer may still use it. The producer does so if it
	// retries the request that issued the current id, because the response was lost. At other times, Previous is the current
	// producer id, as in Kafka, or NoProducerID.
	Previous ProducerID
	// Next is the producer id that replaces the current one when this transaction is complete. It is set if the transaction has
	// used up the last epoch. NextEpoch belongs to two-phase commit (KIP-939). kcoord reads NextEpoch, but does not write it.
	Next      ProducerID
	NextEpoch Epoch
	Timeout   time.Duration
	Topics    Topics    // all partitions of the transaction; in a Prepare state: those without a marker
	Started   time.Time // zero: no transaction since the id was initialised
	Updated   time.Time
	// Version is the transaction version (KIP-890). In version 2, each transaction has its own epoch. Kafka stores version 1 as
	// 0. The stored value 1 has a special meaning: see EpochOver.
	Version int16
	// Tags are the tagged fields that kcoord does not know. They are written back unchanged.
	Tags txnlog.UnknownTags
}

// EpochOver is a value of Txn.Version. It marks a decided transaction of transaction version 1 whose markers carry the producer's
// next epoch. The producer must initialize its id again before its next transaction. Only releases up to 0.7.0 wrote this value.
const EpochOver = 1

// New returns the state after the first InitProducerId of an id.
func New(id ProducerID, timeout time.Duration, now time.Time) Txn {
	return Txn{
		Producer: Producer{id, 0}, Previous: id, Next: NoProducerID, NextEpoch: NoEpoch,
		Timeout: timeout, Updated: now,
	}
}

// to returns a copy of the transaction with the status s. It sets Updated to now, unless that would move Updated back.
func (t *Txn) to(s Status, now time.Time) Txn {
	if !s.Follows(t.Status) {
		panic(fmt.Sprintf("producer %v: from %v to %v", t.Producer, t.Status, s))
	}
	n := *t
	n.Status = s
	if now.After(t.Updated) {
		n.Updated = now
	}
	return n
}

// Initialised returns the state after an InitProducerId for producer p.
func (t *Txn) Initialised(p Producer, previous ProducerID, timeout time.Duration, now time.Time) Txn {
	n := t.to(Empty, now)
	n.Producer, n.Previous, n.Timeout = p, previous, timeout
	n.Next, n.NextEpoch = NoProducerID, NoEpoch
	n.Topics, n.Started = nil, time.Time{}
	return n
}

// With returns a copy of the transaction that also contains the partitions in topics. If no transaction is open, it
// begins one.
func (t *Txn) With(topics Topics, version int16, now time.Time) Txn {
	n := t.to(Ongoing, now)
	if t.Status != Ongoing {
		n.Topics, n.Started = nil, n.Updated
	}
	// A producer that adds partitions has received its current producer id. So a later request with the previous id cannot be a
	// retry.
	n.Previous, n.Version = t.Producer.ID, version
	n.Topics = n.Topics.With(topics)
	return n
}

// Prepared returns the transaction in the state PrepareCommit or PrepareAbort. If bump is true, it raises the producer's epoch.
// If the epochs are used up, the argument next is the producer id that follows.
//
// The time of the decision is later than that of all earlier records, so that it identifies the transaction.
func (t *Txn) Prepared(commit bool, version int16, bump bool, next ProducerID, now time.Time) Txn {
	s := PrepareAbort
	if commit {
		s = PrepareCommit
	}
	n := t.to(s, now)
	if !n.Updated.After(t.Updated) {
		n.Updated = t.Updated.Add(time.Millisecond)
	}
	if t.Status != Ongoing {
		n.Topics, n.Started = nil, n.Updated
	}
	if bump {
		n.Producer.Epoch = t.Producer.Epoch.Next()
	}
	n.Previous, n.Next, n.NextEpoch, n.Version = t.Producer.ID, next, NoEpoch, version
	return n
}

// Left returns the decided transaction after some markers were written. topics are the partitions that still need a
// marker. The time of the decision does not change.
func (t *Txn) Left(topics Topics) Txn {
	n := t.to(t.Status, t.Updated)
	n.Topics = topics
	return n
}

// Completed returns the transaction after all markers were written.
func (t *Txn) Completed(now time.Time) Txn {
	s := CompleteAbort
	if t.Status == PrepareCommit {
		s = CompleteCommit
	}
	n := t.to(s, now)
	n.Topics, n.Previous = nil, t.Producer.ID
	if t.Next != NoProducerID {
		n.Producer = Producer{t.Next, max(t.NextEpoch, 0)}
	}
	n.Next, n.NextEpoch = NoProducerID, NoEpoch
	return n
}

// Retired returns the state after the producer id was retired. The epoch is then the highest one, which fences all producers that
// use this id. The argument topics lists the partitions that must get an abort marker. It is ignored if the transaction is in the
// state PrepareCommit: that transaction keeps its decision and its own partitions.
func (t *Txn) Retired(topics Topics, now time.Time) Txn {
	if !now.After(t.Updated) { // the time must be unique: see Prepared
		now = t.Updated.Add(time.Millisecond)
	}
	var n Txn
	switch {
	case t.Status == PrepareCommit:
		n = t.to(PrepareCommit, now)
	case t.Status.Open() || len(topics) > 0:
		n = t.to(PrepareAbort, now)
		n.Topics, n.Started = topics, now
	default:
		n = t.to(Empty, now)
		n.Topics, n.Started = nil, time.Time{}
	}
	n.Producer.Epoch = lastEpoch.Next()
	n.Previous, n.Next, n.NextEpoch, n.Version = t.Producer.ID, NoProducerID, NoEpoch, 0
	return n
}

// Successor returns the producer id and epoch after the transaction is complete.
func (t *Txn) Successor() Producer {
	if t.Next != NoProducerID {
		return Producer{t.Next, max(t.NextEpoch, 0)}
	}
	return t.Producer
}

// Unbounded reports whether the transaction has no timeout, because it uses two-phase commit (KIP-939). Kafka stores
// that as the maximum timeout.
func (t *Txn) Unbounded() bool { return t.Timeout == math.MaxInt32*time.Millisecond }

// Deadline returns when an ongoing transaction times out, if the clock has not jumped since its start.
func (t *Txn) Deadline() time.Time { return t.Started.Add(t.Timeout + time.Millisecond) }

// Predecessor returns the producer id and epoch that the client had before the current ones. The client may repeat a request with
// them, because the response with the current ones may have been lost. If the producer id has just changed, the result is the
// previous id in its last epoch. After a transaction of version 2, it is the current id in its previous epoch. Otherwise it is
// NoProducer.
func (t *Txn) Predecessor() Producer {
	switch {
	case t.Previous >= 0 && t.Previous != t.Producer.ID && t.Producer.Epoch == 0:
		return Last(t.Previous)
	case (t.Status == CompleteCommit || t.Status == CompleteAbort) && t.Version >= 2 && t.Producer.Epoch > 0:
		return Producer{t.Producer.ID, t.Producer.Epoch - 1}
	}
	return NoProducer
}
