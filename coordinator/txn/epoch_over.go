package txn

import "slices"

// refusal is how far kcoord has got in telling a producer that its epoch is over.
//
// Libraries request their next epoch after UNKNOWN_PRODUCER_ID (KIP-360), but they differ in which request must get it. Most
// do so if they cannot add a partition. librdkafka before 2.0 and kafka-python only abort then, and try again. So their second
// attempt seems to succeed, and the Produce is refused. The first attempt must fail, because Java would repeat such a Produce for minutes.
type refusal struct {
	of    Producer
	stage refusalStage
}

type refusalStage uint8

const (
	refusedNothing refusalStage = iota
	refusedAdding
	ignoredAdding  // the producer believes that its transaction has partitions that were not added
	refusedOffsets // librdkafka then needs the error for its abort
)

// isEpochOver reports whether a producer must get its next epoch before it adds partitions.
func (e *entry) isEpochOver(p Producer) bool {
	return e.epochOver && p == e.producer || slices.ContainsFunc(e.doubts, func(d Doubt) bool { return d.IsEpochOver && d.Producer == p })
}

// refuseEpoch answers a request of a producer whose epoch is over. A transaction that needs no more partitions can still commit.
// The broker's coordinator or the machine still gets each abort. If Passage.ReplacesCode is set, its response changes.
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
	case told.stage == refusedNothing: // the coordinator has seen the whole transaction, so its answer is right
	case r.Action == ActCommit && told.stage == refusedAdding: // if it succeeds, a later abort must fail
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

// hasDoubtfulOffsets reports whether the marker for a late record could also abort new offsets of a producer.
func (e *entry) hasDoubtfulOffsets(p Producer) bool {
	return slices.ContainsFunc(e.doubts, func(d Doubt) bool {
		return d.Producer == p && !d.IsOfBroker && len(ExposedToLateWrites(d.Topics, true)) > 0
	})
}

// AbortCode returns the code for the response to an abort that the coordinator has answered with a code. The coordinator
// refuses the abort if it has not seen the transaction begin, and the previous one was committed.
func (p Passage) AbortCode(code int16) int16 {
	if p.ReplacesCode && (code == none || code == invalidTxnState) {
		return p.Code
	}
	return code
}

// refuseOwnEpoch is refuseEpoch for the current producer of an id of kcoord. Earlier producers are fenced anyway.
func (e *entry) refuseOwnEpoch(req Request) Passage {
	if !e.epochOver && len(e.doubts) == 0 {
		return Passage{}
	}
	if r := PassOf(req); r.Action != 0 && r.Producer == e.producer {
		return e.refuseEpoch(r)
	}
	return Passage{}
}

// mustInitialise returns the code for an AddOffsetsToTxn whose producer must send InitProducerId first. librdkafka,
// which sends version 0, would abort after an error and never initialise. So its TxnOffsetCommit fails instead.
func mustInitialise(version int16) int16 {
	if version == 0 {
		return none
	}
	return unknownProducerID
}
