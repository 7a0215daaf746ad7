package txn

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// writes tracks the Produce requests of an open transaction whose records may still reach a broker.
//
// Brokers do not check whether the transaction of a record is still open. If a record arrives after its transaction's
// marker, the record begins another transaction. The producer's next transaction may then commit an aborted record.
// Partitions refuse the record only if the marker has a later epoch.
//
//   - In transaction version 2 all markers have the next epoch, so writes are not counted.
//   - The markers of an abort of version 1 also have the next epoch, if records may still arrive and the producer can
//     request that epoch (endV1). A client can also send Produce 12 and then such an abort. Its writes are not counted,
//     so the abort assumes that they may arrive.
//   - A commit of version 1 keeps its epoch. All of its records were acknowledged, so a late copy is a duplicate, which
//     partitions recognise by its sequence number. The markers wait for writes in flight.
//
// kcoord does not see the Produce requests for a broker without a sidecar, so an abort of version 1 keeps the epoch there. As in
// Kafka, a late record can then join the producer's next transaction. Ending the epoch after each abort would stop old clients.
type writes struct {
	inFlight int
	// unanswered reports that some records may still be written: their connection broke, or the previous coordinator
	// has not drained them.
	unanswered bool
	// uncounted reports that the transaction has used Produce 12 or later. inFlight does not include these requests.
	uncounted bool
}

// ListWrites asks which producers of a shard have records that may still arrive. The response is a map[ProducerID]int. It has
// the number of writes that await a response, which can be 0.
type ListWrites struct{}

// Entity is part of Request.
func (ListWrites) Entity() (string, bool) { return "", false }

func (m *Machine) listWrites() map[ProducerID]int {
	all := map[ProducerID]int{}
	for e := range m.dir.Unsorted() {
		if e.status.Open() && (!e.InMemory || e.writes != writes{}) {
			all[e.producer.ID] += e.writes.inFlight
		}
	}
	return all
}

// InheritWrites names the only producers whose earlier records may still arrive. Without it, the machine assumes that of all
// open transactions. Call it before the first step.
func (m *Machine) InheritWrites(unanswered map[ProducerID]bool) { m.inherited = unanswered }

// count returns the verdict with this code, and counts the write as in flight unless it is refused.
func (w *writes) count(code int16) WriteVerdict {
	if code == none {
		w.inFlight++
	}
	return WriteVerdict{Code: code, Counted: code == none}
}

// mayArrive reports whether records may arrive after the end of the transaction. It returns false if there is no later
// epoch that could make partitions refuse them.
func (w writes) mayArrive(t *state.Txn) bool {
	if t.Producer.Epoch.Fences() {
		return false
	}
	return w.inFlight > 0 || w.unanswered && slices.ContainsFunc(t.Topics, isAtBroker)
}

// mayArriveUncounted is like mayArrive, for the writes that are not counted. Commits ignore those writes, because a
// producer commits only after all of its records were acknowledged.
func (w writes) mayArriveUncounted(t *state.Txn) bool {
	return w.uncounted && !t.Producer.Epoch.Fences()
}

// isAtBroker reports whether a broker stores the records of a topic. kcoord stores only OffsetsTopic itself.
func isAtBroker(t Topic) bool { return t.Name != OffsetsTopic }

// answerAborter answers a producer that still uses its old epoch after its own abort has raised the stored one (endV1).
// The error codes make the producer request the new epoch with InitProducerId. A restart clears epochRaised, so the
// producer is then fenced.
func (m *Machine) answerAborter(e *entry, req Request) (_ Response, isAnswered bool) {
	if !e.epochRaised || e.status != state.CompleteAbort {
		return nil, false
	}
	r := PassOf(req)
	isEnd := r.Action == ActCommit || r.Action == ActAbort
	switch {
	case r.Action == 0, r.Action == ActInit, r.Producer != e.predecessor, isEnd && r.Version >= 2:
		return nil, false
	case r.Action == ActCommit:
		return failure(req, invalidTxnState), true
	case r.Action == ActAddOffsets:
		return failure(req, mustInitialise(r.Version)), true
	}
	return failure(req, unknownProducerID), true
}

func (m *Machine) beginWrite(e *entry, r BeginWrite) Response {
	t, code := m.verify(e, "Produce", r.Client, r.Producer)
	if code != none {
		return WriteVerdict{Code: code}
	}
	wanted := state.TopicsOf(r.Topics...)
	missing := wanted.Without(t.Topics)
	some := missing.Len() < wanted.Len()
	if some {
		e.writes.inFlight++
	}
	return WriteVerdict{Missing: missing, Counted: some}
}

func (m *Machine) endWrite(e *entry, r EndWrite, out *output) Response {
	t := m.hard.Txn(e.id)
	// The write is not counted any more if the producer's epoch is over, or if the shard was opened again.
	if t == nil || t.Producer != r.Producer || e.writes.inFlight == 0 {
		return Result{none}
	}
	e.writes.inFlight--
	switch {
	case t.Status.Preparing():
		m.advance(e, t, out)
	case r.Unanswered:
		e.writes.unanswered = true
	}
	return Result{none}
}
