package txn

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// A producer cannot keep its producer id when its transactional id moves between kcoord and the broker. The two have different
// coordinator epochs, and partitions would refuse the markers with the lower one. So the new owner issues a new producer id. A
// producerChange record lists the earlier producers that may get the new producer id. All other producers with the old producer
// id are fenced.
//
// Usually the transactional id moves while the producer waits for a response that contains a producer id anyway. The record is
// then only needed to answer retries. After a move at any other time, the producer's next request gets an abortable error. In
// transaction version 2, the producer then gets the new producer id in the response to its abort. In version 1, it gets the new
// producer id from an InitProducerId that names the old one (KIP-360).

// Former is the last producer that a transactional id had before it moved between kcoord and the broker.
type Former struct {
	Producer Producer     `json:"producer"`
	Status   state.Status `json:"status"` // Empty, CompleteCommit or CompleteAbort
	// Predecessor is the producer id and epoch that the client sent in the InitProducerId or EndTxn that returned Producer. The
	// client may still retry that request. Predecessor is NoProducer if there is none.
	Predecessor Producer `json:"predecessor"`
	// MayInit is true if the coordinator before the move would have accepted an InitProducerId from Predecessor. In that case,
	// Predecessor is not a zombie producer.
	MayInit bool `json:"mayInit,omitempty"`
}

// producerChange is kcoord's own record about a transactional id that has moved between kcoord and the broker. A move gives the
// transactional id a new producer id (Next). The record lists the earlier producers that may continue with Next. It is stored as
// JSON.
type producerChange struct {
	// Formers lists the producers from before the transactional id changed its owner, oldest first. It has several elements if
	// the producer stayed idle during several such changes.
	Formers    []Former  `json:"formers"`
	Next       Producer  `json:"next"`
	IsAtBroker bool      `json:"atBroker"` // Next comes from the broker, which has become the owner
	IsUsed     bool      `json:"isUsed"`   // the broker has accepted a request from the producer Next, or a later one
	At         time.Time `json:"at"`

	// kcoord needs the following fields even while the broker owns the transactional id. They must be stored in this record,
	// because kcoord considers itself the owner of an id as soon as it has any other record about that id.
	IsTold   bool            `json:"isTold,omitempty"` // kcoord has sent Next to the producer in a response
	WaitsFor ownership.Owner `json:"waitsFor,omitempty"`
	Init     SentInit        `json:"init,omitzero"`
	Hidden   []HiddenTopic   `json:"hidden,omitempty"`
	Doubts   []Doubt         `json:"doubts,omitempty"`
	// Retired is set if an operator has retired the transactional id. It is the producer that the id had at the broker then
	// (RetireID.AtBroker). A new producer may have started since, which ends the retirement: see entry.retired.
	Retired *Producer `json:"retired,omitempty"`
	// RetiredID is the producer id that the transactional id had at kcoord when an operator retired it. The epoch alone does not
	// prove a retirement, because a restore from a backup fences producers with the same epoch. So a fenced transactional id
	// counts as retired only if its producer id is still RetiredID. A producer that starts after the retirement gets a different
	// producer id.
	RetiredID ProducerID `json:"retiredID,omitempty"`
	// LastUsed is when the transactional id was last used before kcoord gave it back to the broker, or before an operator retired
	// it.
	LastUsed time.Time `json:"lastUsed,omitzero"`
}

// waitsFor reports whether a move of the transactional id to the given owner is waiting for the producer's next request. The
// receiver may be nil.
func (h *producerChange) waitsFor(to ownership.Owner) bool { return h != nil && h.WaitsFor == to }

// maxFormers limits producerChange.Formers, which grows if an id moves back and forth between kcoord and the broker without a
// transaction.
const maxFormers = 8

// followedBy returns the new value of Formers when the transactional id moves between kcoord and the broker. f is the id's
// current producer, and comes last in the result. If no client has used h.Next from the previous move, an idle client may still
// have an older producer id. So in that case the result also keeps the earlier producers. The receiver may be nil.
func (h *producerChange) followedBy(f Former) []Former {
	if h == nil || h.IsUsed || f.Status != state.Empty || f.Producer != h.Next {
		return []Former{f}
	}
	all := append(slices.Clone(h.Formers), f)
	if len(all) > maxFormers { // keep the oldest element, because an idle producer still uses its producer id
		all = slices.Delete(all, 1, 2)
	}
	return all
}

// answer returns kcoord's response to a request that uses a producer id from before the transactional id moved between kcoord and
// the broker. For other requests it returns the zero Passage. The argument isUnused is true if no producer has used h.Next yet,
// so that h.Next can still be given out.
func (h *producerChange) answer(r Pass, isUnused bool) Passage {
	p := r.Producer
	if p.ID == state.NoProducerID || p.ID == h.Next.ID && p.Epoch >= h.Next.Epoch {
		return Passage{}
	}
	isOld := false
	for _, f := range slices.Backward(h.Formers) {
		switch {
		case isUnused && p == f.Producer:
			return f.answerCurrent(r, h.Next)
		case isUnused && p == f.Predecessor:
			return f.answerRetry(r, h.Next)
		}
		isOld = isOld || p.ID == f.Producer.ID
	}
	if isOld {
		return answered(producerFenced)
	}
	return Passage{}
}

// answerCurrent answers a request from f.Producer, the last producer before the transactional id moved between kcoord and the
// broker. The response either contains the new producer id (the argument next), or has an error that makes the producer ask for a
// new id. Two requests succeed instead: a retried commit in transaction version 1, and AddOffsetsToTxn version 0 (see
// mustInitialise).
func (f Former) answerCurrent(r Pass, next Producer) Passage {
	isV2 := r.Version >= 2
	switch {
	case r.Action == ActInit, r.Action == ActAbort && isV2:
		return Passage{IsAnswered: true, Next: next}
	case r.Action == ActCommit && !isV2 && f.Status == state.CompleteCommit: // a retry
		return answered(none)
	case r.Action == ActCommit && !isV2:
		return answered(invalidTxnState)
	// Avoid TRANSACTION_ABORTABLE in the next two cases, because Kafka Streams does not recover from it. After ILLEGAL_GENERATION
	// or INVALID_PRODUCER_EPOCH, the Java producer can abort and Streams recovers.
	case r.Action == ActAddImplicit && r.IsOffsets:
		return answered(illegalGeneration)
	case r.Action == ActAddImplicit:
		return answered(invalidProducerEpoch)
	case r.Action == ActCommit, r.Action == ActWrite:
		return answered(transactionAbortable)
	case r.Action == ActAddOffsets:
		return answered(mustInitialise(r.Version))
	}
	return answered(unknownProducerID) // for an abort, call.TxnCodeFor may turn this error into success
}

// answerRetry answers a producer that repeats an InitProducerId or EndTxn, because the response of the id's previous coordinator
// was lost.
func (f Former) answerRetry(r Pass, next Producer) Passage {
	isEnd := (r.Action == ActCommit || r.Action == ActAbort) && r.Version >= 2
	switch {
	case r.Action == ActInit && (f.Status == state.Empty || f.MayInit), isEnd && f.Status == ended(r.Action == ActCommit):
		return Passage{IsAnswered: true, Next: next}
	case isEnd && f.Status == state.CompleteCommit:
		return answered(invalidTxnState)
	}
	return answered(producerFenced)
}

func decodeProducerChange(value []byte) *producerChange {
	if value == nil {
		return nil
	}
	var h *producerChange
	if json.Unmarshal(value, &h) != nil { // an unreadable record counts as missing, which fences the former producer
		return nil
	}
	return h
}
