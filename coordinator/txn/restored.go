package txn

import "github.com/kcoord/kcoord/coordinator/txn/state"

// The epochs in a log that was restored from a backup are outdated. A producer that began after the backup may have an
// epoch that the log would give to another producer, and brokers refuse epochs that are lower than the latest one. So
// every producer id from before the restore is retired when its transactional id is loaded. It gets the highest epoch,
// which fences all of its producers. The next InitProducerId gets a new producer id.

// Retire retires a producer id because brokers have open transactions of this id that are not in the log. It aborts
// these transactions in the partitions that Topics lists. The response is a Result: INVALID_PRODUCER_ID_MAPPING if the
// transactional id has another producer id.
type Retire struct {
	TransactionalID string
	ProducerID      ProducerID
	Topics          []Topic
}

// HoldMarkers delays all markers until Resume. Call it before the first step.
func (m *Machine) HoldMarkers() { m.holdsMarkers = true }

// Resume sends the markers that HoldMarkers has delayed. It repeats no markers, because a repeated effect could run
// after the transaction is complete, and end the producer's next one. The response is a Result.
type Resume struct{}

// Entity is part of Request.
func (r Retire) Entity() (string, bool) { return id(r.TransactionalID) }

// Entity is part of Request.
func (r Resume) Entity() (string, bool) { return "", false }

// needsRetiring reports whether the latest record of an id is from before a restore.
func (m *Machine) needsRetiring(e *entry, t *state.Txn) bool {
	at, has := m.hard.At(e.id)
	return has && at < m.cfg.RestoredBefore && (t.Status.Open() || !t.Producer.Epoch.Fences())
}

// retire retires an id's producer id, and aborts its transactions in the given partitions.
func (m *Machine) retire(e *entry, t *state.Txn, topics Topics, out *output) {
	n := t.Retired(topics, m.now)
	m.write(e, n, out)
	m.resetSoftState(e)
	e.initialised = true
	m.note(e, Event{Rule: RuleRetired, Before: t.Producer, After: n.Producer})
	if len(topics) > 0 && !m.holdsMarkers {
		out.Effect(e.sendMarkers(&n))
	}
}

func (m *Machine) retireFor(e *entry, r Retire, out *output) Response {
	t := m.hard.Txn(e.id)
	if t == nil || t.Producer.ID != r.ProducerID {
		return Result{invalidProducerIDMapping}
	}
	m.retire(e, t, t.Topics.With(state.TopicsOf(r.Topics...)), out)
	return Result{none}
}

func (m *Machine) resume(out *output) Response {
	if !m.holdsMarkers {
		return Result{none}
	}
	m.holdsMarkers = false
	for e := range m.dir.All() {
		if t := m.hard.Txn(e.id); t != nil && t.Status.Preparing() {
			m.advance(e, t, out)
		}
	}
	return Result{none}
}
