package group

import (
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/storage"
)

// Marker ends a producer's transaction in all groups of the shard: pending offsets are committed or dropped. It may be
// sent more than once. The response is a Marked.
type Marker struct {
	Producer         int64
	Epoch            int16
	Commit           bool
	CoordinatorEpoch int32
	// TransactionVersion is the version of the transaction. From version 2 on, the marker has a higher epoch than its
	// transaction.
	TransactionVersion int16
	// TransactionalID goes into the history. It is empty if the marker comes from a broker or a tool.
	TransactionalID string
}

// Marked is the response to Marker. The code is 0, or INVALID_PRODUCER_EPOCH for a transaction that has already ended.
type Marked struct{ ErrorCode int16 }

// Entity implements Request.
func (r Marker) Entity() (string, bool) { return "", false }

// marker writes the control record that ends a transaction. It does this even if no offsets are pending in memory, because a
// group that could not be loaded may have pending offsets in the log.
//
// It refuses the marker of an earlier transaction, which it recognizes by the epoch. In transaction version 2, the marker of the
// current transaction has a higher epoch than the pending offsets (KIP-1228).
func (m *Machine) marker(r Marker, out *output) Marked {
	if pending := m.hard.Epoch(r.Producer); r.Epoch < pending || r.TransactionVersion >= 2 && r.Epoch == pending {
		return Marked{invalidProducerEpoch}
	}
	kind := storage.Abort
	if r.Commit {
		kind = storage.Commit
	}
	out.Record(state.Record{
		Kind: state.KindMarker, Txn: storage.Txn{Producer: r.Producer, Epoch: r.Epoch, Kind: kind}, CoordinatorEpoch: r.CoordinatorEpoch,
	})
	m.history.rememberMarker(r, out)
	return Marked{none}
}

// applyMarker applies a control record to the groups with pending offsets. These groups may now be evicted, or expire.
func (m *Machine) applyMarker(offset storage.Offset, rec *state.Record) {
	ids := m.hard.Open(rec.Txn.Producer)
	m.hard.Apply(offset, rec)
	for _, id := range ids {
		e := m.residentEntry(id)
		m.dir.Applied(e, offset)
		m.measure(e, m.hard.Group(id), rec.Kind)
		m.checkSoon(e)
		m.report(e, m.hard.Group(id), advanced)
	}
}
