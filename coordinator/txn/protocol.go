package txn

import (
	"cmp"

	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// protocol is the transaction version that a producer uses.
type protocol int8

const (
	protocolUnknown protocol = iota
	protocolNone             // the id has no producer, because all are fenced
	protocolV1
	protocolV2
)

func protocolOf(version int16) protocol {
	if version >= 2 {
		return protocolV2
	}
	return protocolV1
}

// protocol returns the transaction version that the producer of the transactional id uses. The result is valid even if the id is
// not in memory.
func (e *entry) protocol() protocol { return cmp.Or(e.seenProtocol, e.storedProtocol) }

// provenProtocol returns the producer's transaction version if the record t proves it, and otherwise protocolUnknown. It returns
// protocolNone if t is Empty and all producers are fenced.
//
// An aborted transaction proves nothing. After a timeout or a fence, the record has the coordinator's transaction version, even
// if the producer uses another one. The next Init keeps that value.
func provenProtocol(t *state.Txn) protocol {
	if t.Status == state.Empty && t.Producer.Epoch.Fences() {
		return protocolNone
	}
	isFromProducer := t.Status == state.Ongoing || t.Status == state.PrepareCommit || t.Status == state.CompleteCommit
	// A record that was written at transaction.version 0 stores neither Version nor Previous.
	hasVersion := t.Version > 0 || t.Previous != state.NoProducerID
	if !isFromProducer || !hasVersion {
		return protocolUnknown
	}
	return protocolOf(t.Version)
}

// newProducersProtocol returns the transaction version of a producer that has just started. From transaction.version 2 on, the
// producer may use either version, so the result is protocolUnknown.
func (m *Machine) newProducersProtocol() protocol {
	if m.cfg.TransactionVersion >= 2 {
		return protocolUnknown
	}
	return protocolV1
}
