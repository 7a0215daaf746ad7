package txn

import (
	"cmp"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// In transaction version 1, a producer keeps its epoch after a transaction. If a write reaches the broker after the marker,
// the broker opens another transaction, and the producer's next commit includes the record. So if a write may still arrive
// when its transaction ends, the transaction's partitions are in doubt. These rules apply whether kcoord or the broker owns
// the transactional id:
//
//   - kcoord looks for an open record in such a partition before a transaction adds it. If there is none, the doubt ends.
//   - kcoord also looks periodically, until transaction.max.timeout.ms has passed. So a late record does not block consumers
//     while its producer is idle.
//   - If a record is open, or kcoord is not allowed to look, the producer's epoch ends: see epoch_over.go. kcoord sends an abort
//     marker only after that.
//
// The marker has the record's own epoch, so a late copy of it cannot end a transaction of a later epoch. The producer must
// not go on in the old epoch, because a late marker could abort its next transaction. And librdkafka and KafkaJS would give the late
// record's sequence number to their next batch, which the broker would drop as a duplicate.

// Doubt names the partitions in which a late record of a producer may be open. It is stored as JSON.
type Doubt struct {
	Producer Producer `json:"producer"`
	Topics   Topics   `json:"topics,omitempty"`
	// IsOfBroker is true if the producer got its id from the broker's transaction coordinator, and not from kcoord.
	IsOfBroker bool `json:"ofBroker,omitempty"`
	// IsEpochOver is true if the producer may not add partitions any more.
	IsEpochOver bool `json:"epochOver,omitempty"`
	// Until is when the periodic checks for late records end. It is zero after the last check.
	Until time.Time `json:"until,omitzero"`
}

// NoteDoubt reports that records of a transaction may still reach its partitions after the markers. The transaction's coordinator
// is the broker, not kcoord. The machine stores the partitions in a Doubt. The response is a Result.
type NoteDoubt struct {
	TransactionalID string
	Producer        Producer
	Topics          Topics
}

// Look is an effect that tells the node to ask partitions whether they have records of a producer in an open transaction. If
// IsEpochOver is set, the node also aborts these records. The node must always answer with a Looked.
type Look struct {
	TransactionalID string
	Doubt
	// IsAwaited is true if a request waits for the result.
	IsAwaited bool
}

// Looked reports the result of a Look, which checks partitions for late records. A partition that cannot be checked yet appears
// in none of the three lists. The response is a Result.
type Looked struct {
	Look
	// Clean partitions have no open record of the producer.
	Clean Topics
	// Open lists the partitions that have a record of the producer in an open transaction, and those that kcoord is not allowed
	// to query.
	Open Topics
	// Past lists the partitions that have seen a later epoch of the producer, and so refuse its late records.
	Past Topics
	// EpochAtBroker is the producer's current epoch at the broker's transaction coordinator. It is 0 unless IsOfBroker is set.
	EpochAtBroker Epoch
}

// Entity is part of Request.
func (r NoteDoubt) Entity() (string, bool) { return id(r.TransactionalID) }

// Entity is part of Request and Effect.
func (r Look) Entity() (string, bool) { return id(r.TransactionalID) }

// cleanFor is how long a check that has found no late records (see Look) stays valid. The request that waited for the check must
// be repeated within this time. The node repeats it at once, but a client may take longer.
const cleanFor = 5 * time.Second

// looks is the in-memory state of the checks for late records of one transactional id.
type looks struct {
	running map[Producer]bool
	clean   map[Producer]cleanPartitions
	refusal refusal
}

// cleanPartitions lists the partitions in which a Look has found no open record of the producer. It holds the result of the
// latest Look that had IsAwaited set.
type cleanPartitions struct {
	topics        Topics
	at            time.Time
	epochAtBroker Epoch
}

func (e *entry) looking() *looks {
	if e.looks == nil {
		e.looks = &looks{running: map[Producer]bool{}, clean: map[Producer]cleanPartitions{}}
	}
	return e.looks
}

// ExposedToLateWrites returns the partitions of an ended transaction in which a late write would open a new transaction. After a
// commit, these are only the partitions of the broker's __consumer_offsets. In other partitions, all records were acknowledged
// before the commit, so the broker drops a late copy as a duplicate. The broker cannot detect duplicate offset commits, because
// they have no sequence numbers.
func ExposedToLateWrites(topics Topics, commit bool) Topics {
	return slices.DeleteFunc(slices.Clone(topics), func(t Topic) bool {
		return !isAtBroker(t) || commit && t.Name != BrokerOffsetsTopic
	})
}

// noteDoubt stores that late records of a producer may still reach the partitions in added.
func (m *Machine) noteDoubt(e *entry, added Doubt, out *output) {
	if len(added.Topics) == 0 || added.Producer.Epoch.Fences() {
		return
	}
	doubts := slices.Clone(e.doubts)
	i := slices.IndexFunc(doubts, func(d Doubt) bool { return d.Producer == added.Producer })
	if i < 0 {
		i, doubts = len(doubts), append(doubts, added)
	}
	doubts[i].Topics, doubts[i].Until = doubts[i].Topics.With(added.Topics), m.now.Add(m.cfg.MaxTimeout)
	delete(e.looking().clean, added.Producer)
	m.storeDoubts(e, doubts, out)
}

// among returns the partitions of d that producer p is about to add to its transaction. The argument added lists all partitions
// that p adds, and is nil if they are unknown.
func (d Doubt) among(p Producer, added Topics) Topics {
	switch {
	case d.Producer.ID != p.ID || d.Producer.Epoch > p.Epoch:
		return nil
	case added == nil:
		return d.Topics
	case !slices.ContainsFunc(added, isAtBroker):
		// The request adds only a group, as an AddOffsetsToTxn does. Make it wait until the broker's __consumer_offsets has been
		// checked for late offsets. The check cannot be left to the TxnOffsetCommit that follows, because some libraries do not
		// retry that request.
		return ExposedToLateWrites(d.Topics, true)
	}
	return d.Topics.Within(added)
}

// admitDoubtful reports whether a producer may add partitions to its transaction now. A partition in e.doubts may hold a late
// record of an earlier transaction. The producer may add such a partition only if a recent check has found no late record there.
// admitDoubtful then normally removes the partition from e.doubts. If there is no such check, it starts one by emitting a Look.
func (m *Machine) admitDoubtful(e *entry, p Producer, added Topics, out *output) bool {
	isAdmitted, hasChanged := true, false
	doubts := slices.Clone(e.doubts)
	for i, d := range doubts {
		wanted := d.among(p, added)
		if len(wanted) == 0 {
			continue
		}
		switch clean := e.looking().clean[d.Producer]; {
		case m.now.Sub(clean.at).Abs() > cleanFor || !clean.topics.Contain(wanted):
			m.look(e, d, wanted, true, out)
			isAdmitted = false
		case p.Epoch < clean.epochAtBroker: // keep the partitions in e.doubts: the broker will refuse this fenced producer
		case !d.IsOfBroker && !d.Until.IsZero() && !slices.ContainsFunc(added, isAtBroker): // keep the partition in e.doubts until a TxnOffsetCommit adds it
		default:
			doubts[i].Topics, hasChanged = d.Topics.Without(wanted), true
		}
	}
	if isAdmitted && hasChanged {
		// Drop each Doubt that has no partitions left and belongs to an earlier epoch. Once the producer has a later epoch,
		// kcoord need not remember that the earlier one has ended.
		m.storeDoubts(e, slices.DeleteFunc(doubts, func(d Doubt) bool {
			return len(d.Topics) == 0 && d.Producer.ID == p.ID && d.Producer.Epoch < p.Epoch
		}), out)
	}
	return isAdmitted
}

// lookWhileIdle checks an id's partitions for late records, without waiting for a request of its producer. It runs periodically
// as long as an element of e.doubts has a nonzero Until.
func (m *Machine) lookWhileIdle(e *entry, out *output) {
	m.aborts.Postpone(&e.looksAgain, m.now)
	for _, d := range e.doubts {
		if !d.Until.IsZero() {
			m.look(e, d, d.Topics, false, out)
		}
	}
}

// watched returns the partitions that kcoord checks periodically for late records of a producer id.
func (e *entry) watched(id ProducerID) (all Topics) {
	for _, d := range e.doubts {
		if d.Producer.ID == id && !d.Until.IsZero() {
			all = all.With(d.Topics)
		}
	}
	return all
}

// look emits a Look, which checks some of a doubt's partitions for late records, unless one is already running for the producer.
func (m *Machine) look(e *entry, d Doubt, topics Topics, isAwaited bool, out *output) {
	d.Topics = m.withoutPendingMarkers(e, d.Producer.ID, topics)
	if running := e.looking().running; len(d.Topics) > 0 && !running[d.Producer] && !m.holdsMarkers {
		running[d.Producer] = true
		out.Effect(Look{TransactionalID: e.id, Doubt: d, IsAwaited: isAwaited})
	}
}

// withoutPendingMarkers returns topics without the partitions in which kcoord still has to end a transaction of the producer id.
func (m *Machine) withoutPendingMarkers(e *entry, id ProducerID, topics Topics) Topics {
	if m.awaitsMarker != nil {
		var unmarked Topics
		for topic, partition := range topics.All() {
			if one := (Topics{{Name: topic, Partitions: []int32{partition}}}); m.awaitsMarker(id, one) {
				unmarked = append(unmarked, one...)
			}
		}
		topics = topics.Without(state.TopicsOf(unmarked...))
	}
	if t := m.hard.Txn(e.id); t != nil && t.Producer.ID == id {
		return topics.Without(t.Topics)
	}
	return topics
}

func (m *Machine) looked(e *entry, r Looked, out *output) Response {
	i := slices.IndexFunc(e.doubts, func(d Doubt) bool { return d.Producer == r.Producer })
	if e.looks == nil || !e.looks.running[r.Producer] { // ignore the result of a Look that an earlier machine has started
		return Result{none}
	}
	delete(e.looks.running, r.Producer)
	if i < 0 {
		return Result{none}
	}
	if r.IsAwaited {
		e.looks.clean[r.Producer] = cleanPartitions{r.Clean, m.now, r.EpochAtBroker}
	}
	doubts := slices.Clone(e.doubts)
	d := &doubts[i]
	d.Topics = d.Topics.Without(r.Past)
	switch {
	case len(d.Topics.Within(r.Open)) > 0 && !d.IsEpochOver:
		d.IsEpochOver = true
		m.look(e, *d, r.Topics.Within(d.Topics), r.IsAwaited, out) // like every effect, this Look starts only after the change above is durable
		if e.Stored {
			m.note(e, Event{Rule: RuleLateRecord, Before: d.Producer, After: d.Producer})
		}
	case !d.Until.IsZero() && !m.now.Before(d.Until) && r.Clean.Contain(d.Topics):
		d.Until = time.Time{}
	case len(r.Past) == 0:
		return Result{none}
	}
	m.storeDoubts(e, doubts, out)
	return Result{none}
}

// dropDoubts stops the checks for late records of a retired (permanently fenced) producer id. The producer's partitions may hold
// transactions that kcoord's log lacks, and a check could mistake their records for late ones.
func (m *Machine) dropDoubts(e *entry, id ProducerID, out *output) {
	if kept := slices.DeleteFunc(slices.Clone(e.doubts), func(d Doubt) bool { return d.Producer.ID == id }); len(kept) < len(e.doubts) {
		m.storeDoubts(e, kept, out)
	}
}

// storeDoubts replaces the stored doubts of a transactional id. They are part of the record producerChange, because that record
// is valid whether kcoord or the broker owns the id.
func (m *Machine) storeDoubts(e *entry, doubts []Doubt, out *output) {
	h := cmp.Or(e.producerChange(), &producerChange{Next: state.NoProducer})
	h.Doubts = slices.DeleteFunc(doubts, func(d Doubt) bool { return len(d.Topics) == 0 && !d.IsEpochOver })
	h.At = m.now
	h.store(e.id, out)
}

// applyDoubts updates e.doubts, and the timer that checks them for late records, after the id's producerChange record has
// changed. If the record comes from a restored log, e.doubts stays empty, because the partitions may hold transactions that the
// log lacks.
func (m *Machine) applyDoubts(e *entry, isRestored bool) {
	e.doubts = nil
	if h := e.producerChange(); h != nil && !isRestored {
		e.doubts = h.Doubts
	}
	switch {
	case !slices.ContainsFunc(e.doubts, func(d Doubt) bool { return len(d.Topics) > 0 && !d.Until.IsZero() }):
		m.aborts.Cancel(&e.looksAgain)
	case !e.looksAgain.Set():
		m.aborts.Postpone(&e.looksAgain, m.now)
	}
}
