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
	// Predecessor is the producer id and epoch in the InitProducerId or EndTxn whose response issued Producer. A client may still
	// retry that request. Predecessor is NoProducer if there is none.
	Predecessor Producer `json:"predecessor"`
	// MayInit is true if the id's previous coordinator would also accept an InitProducerId from Predecessor. Predecessor is then
	// not a zombie.
	MayInit bool `json:"mayInit,omitempty"`
}

// producerChange is kcoord's own record about a transactional id that has moved between kcoord and the broker. It says which
// earlier producers may get the new producer id. It is stored as JSON.
type producerChange struct {
	// Formers lists the producers from before the transactional id changed its owner, oldest first. It has several elements if
	// the producer stayed idle during several such changes.
	Formers    []Former  `json:"formers"`
	Next       Producer  `json:"next"`
	IsAtBroker bool      `json:"atBroker"` // the broker has issued Next
	IsUsed     bool      `json:"isUsed"`   // the broker has accepted a request from the producer Next, or a later one
	At         time.Time `json:"at"`

	// The following fields are kept in this record rather than in records of their own, because they are also needed while the
	// broker owns the transactional id. Any other private record about the id would make kcoord count as its owner.
	IsTold   bool            `json:"isTold,omitempty"` // a response has carried Next
	WaitsFor ownership.Owner `json:"waitsFor,omitempty"`
	Init     SentInit        `json:"init,omitzero"`
	Hidden   []HiddenTopic   `json:"hidden,omitempty"`
	Doubts   []Doubt         `json:"doubts,omitempty"`
	// Retired is set if an operator has retired the transactional id. It is the producer that the id had at the broker then
	// (RetireID.AtBroker). A new producer may have started since, which ends the retirement: see entry.retired.
	Retired *Producer `json:"retired,omitempty"`
	// RetiredID is the producer id that the transactional id had at kcoord when an operator retired it. A restore fences a
	// producer in the same way as a retirement does. So a fenced id counts as retired only if its producer id is still RetiredID.
	// A producer that starts after the retirement has a different producer id.
	RetiredID ProducerID `json:"retiredID,omitempty"`
	// LastUsed is when the transactional id was last used before kcoord gave it back to the broker, or before an operator retired
	// it.
	LastUsed time.Time `json:"lastUsed,omitzero"`
}

// waitsFor reports whether the id is due to move to the given owner, and waits for a request of its producer to do so. h may be
// nil.
func (h *producerChange) waitsFor(to ownership.Owner) bool { return h != nil && h.WaitsFor == to }

// maxFormers limits producerChange.Formers, which grows if an id moves back and forth between kcoord and the broker without a
// transaction.
const maxFormers = 8

// followedBy returns the value of Formers for the id's next change of owner, in which f is the current producer. The result keeps
// the earlier producers while h.Next is unused, because an idle producer still has its old producer id. h may be nil.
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

// answer answers the requests that name a producer id from before the transactional id changed its owner. isUnused means that no
// producer has used h.Next yet, so it can still be given out.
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

// answerCurrent answers the producer that was current before the transactional id changed its owner. The response either contains
// the new producer id (the argument next), or has an error that makes the producer ask for a new id.
func (f Former) answerCurrent(r Pass, next Producer) Passage {
	isV2 := r.Version >= 2
	switch {
	case r.Action == ActInit, r.Action == ActAbort && isV2:
		return Passage{IsAnswered: true, Next: next}
	case r.Action == ActCommit && !isV2 && f.Status == state.CompleteCommit: // a retry
		return answered(none)
	case r.Action == ActCommit && !isV2:
		return answered(invalidTxnState)
	// The Java producer can abort after ILLEGAL_GENERATION and INVALID_PRODUCER_EPOCH, and Kafka Streams recovers from both.
	// Streams does not recover from TRANSACTION_ABORTABLE.
	case r.Action == ActAddImplicit && r.IsOffsets:
		return answered(illegalGeneration)
	case r.Action == ActAddImplicit:
		return answered(invalidProducerEpoch)
	case r.Action == ActCommit, r.Action == ActWrite:
		return answered(transactionAbortable)
	case r.Action == ActAddOffsets:
		return answered(mustInitialise(r.Version))
	}
	return answered(unknownProducerID) // call.TxnCodeFor may turn this code into success for an abort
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
