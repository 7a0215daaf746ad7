package txn

import "slices"

// refusal tracks which errors a producer has already got since its epoch ended.
//
// Client libraries request their next epoch after UNKNOWN_PRODUCER_ID (KIP-360), but they differ in which request must get this
// error. Most need it in the response to a request that adds a partition, so kcoord refuses the first such request. librdkafka
// before 2.0 and kafka-python then only abort, and add the partition again. So kcoord answers the second attempt with success,
// and refuses the Produce instead. kcoord cannot begin with the Produce, because Java would retry a refused Produce for minutes.
type refusal struct {
	of    Producer
	stage refusalStage
}

type refusalStage uint8

const (
	refusedNothing refusalStage = iota
	refusedAdding
	ignoredAdding  // the producer believes that its transaction has partitions that were not added
	refusedOffsets // a TxnOffsetCommit was refused; librdkafka needs the same error for its abort
)

// isEpochOver reports whether a producer must get its next epoch before it adds partitions.
func (e *entry) isEpochOver(p Producer) bool {
	return e.epochOver && p == e.producer || slices.ContainsFunc(e.doubts, func(d Doubt) bool { return d.IsEpochOver && d.Producer == p })
}

// refuseEpoch answers a request of a producer that must get its next epoch before it adds partitions. The producer can still
// commit its open transaction if it adds no more partitions.
//
// refuseEpoch leaves an abort to the coordinator, which is the broker or the Machine. If ReplacesCode is set in the result, the
// caller must convert the coordinator's error code with Passage.AbortCode.
func (e *entry) refuseEpoch(r Pass) Passage {
	if !e.isEpochOver(r.Producer) {
		return Passage{}
	}
	told := &e.looking().refusal
	if told.of != r.Producer {
		*told = refusal{of: r.Producer}
	}
	isAdding := r.Action == ActAddPartitions || r.Action == ActAddOffsets && mustInitialise(r.Version) != none
	switch {
	case isAdding && told.stage == refusedNothing:
		told.stage = refusedAdding
		return answered(unknownProducerID)
	case isAdding, r.Action == ActAddOffsets:
		told.stage = max(told.stage, ignoredAdding)
		return answered(none)
	case r.Action == ActAddImplicit:
		return answered(unknownProducerID)
	case r.Action == ActCommitOffsets && (told.stage >= ignoredAdding || e.hasDoubtfulOffsets(r.Producer)):
		told.stage = refusedOffsets
		return answered(unknownProducerID)
	case told.stage == refusedNothing: // nothing was refused, so the coordinator knows the whole transaction and can answer
	case r.Action == ActCommit && told.stage == refusedAdding: // reset the stage: if the commit succeeds, a later abort must get the coordinator's error
		told.stage = refusedNothing
	case r.Action == ActAbort && r.Version < 2 && told.stage == refusedOffsets:
		return Passage{ReplacesCode: true, Code: unknownProducerID}
	case r.Action == ActAbort && r.Version < 2:
		return Passage{ReplacesCode: true}
	case told.stage < ignoredAdding:
	case r.Action == ActWrite:
		return answered(unknownProducerID)
	case r.Action == ActCommit:
		return answered(invalidTxnState)
	}
	return Passage{}
}

// hasDoubtfulOffsets reports whether a late offset commit of the producer may be open in the broker's __consumer_offsets. The
// marker that aborts the late commit could also abort the producer's new offsets.
func (e *entry) hasDoubtfulOffsets(p Producer) bool {
	return slices.ContainsFunc(e.doubts, func(d Doubt) bool {
		return d.Producer == p && !d.IsOfBroker && len(ExposedToLateWrites(d.Topics, true)) > 0
	})
}

// AbortCode converts the coordinator's error code for an abort into the code that the producer gets. If ReplacesCode is set,
// Passage.Code replaces both success and INVALID_TXN_STATE. The coordinator returns INVALID_TXN_STATE if it has not seen this
// transaction begin, and the previous transaction was committed.
func (p Passage) AbortCode(code int16) int16 {
	if p.ReplacesCode && (code == none || code == invalidTxnState) {
		return p.Code
	}
	return code
}

// refuseOwnEpoch calls refuseEpoch for a transactional id that kcoord owns. It checks only the current producer, because earlier
// producers are fenced anyway.
func (e *entry) refuseOwnEpoch(req Request) Passage {
	if !e.epochOver && len(e.doubts) == 0 {
		return Passage{}
	}
	if r := PassOf(req); r.Action != 0 && r.Producer == e.producer {
		return e.refuseEpoch(r)
	}
	return Passage{}
}

// mustInitialise returns the error code for an AddOffsetsToTxn whose producer must send InitProducerId first. A request of
// version 0 gets no error. librdkafka uses that version, and after an error it would only abort, and not send InitProducerId.
// kcoord refuses its TxnOffsetCommit instead.
func mustInitialise(version int16) int16 {
	if version == 0 {
		return none
	}
	return unknownProducerID
}
