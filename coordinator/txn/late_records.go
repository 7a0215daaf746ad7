package txn

import (
	"cmp"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// In transaction version 1, a producer keeps its epoch after a transaction. If a write reaches the broker after the marker,
// the broker opens another transaction, and the producer's next commit includes the record. So if a write may still arrive
// when its transaction ends, the transaction's partitions are in doubt. The rule is the same for both owners of an id:
//
//   - kcoord looks for an open record in such a partition before a transaction adds it. If there is none, the doubt ends.
//   - It also looks at each sweep, until transaction.max.timeout.ms has passed. So consumers do not wait for an idle producer.
//   - If a record is open, or kcoord may not look, the epoch ends: see epoch_over.go. Only then does an abort marker follow.
//
// The marker has the record's own epoch, so a late copy of it cannot end a transaction of a later epoch. The producer must
// not go on in the old epoch, because a late marker could abort its next transaction. And librdkafka and KafkaJS would give the late
// record's sequence number to their next batch, which the broker would drop as a duplicate.

// Doubt names the partitions in which a late record of a producer may be open. It is stored as JSON.
type Doubt struct {
	Producer Producer `json:"producer"`
	Topics   Topics   `json:"topics,omitempty"`
	// IsOfBroker is true if the broker has issued the producer id.
	IsOfBroker bool `json:"ofBroker,omitempty"`
	// IsEpochOver is true if the producer may not add partitions any more.
	IsEpochOver bool `json:"epochOver,omitempty"`
	// Until is when the sweeps stop looking. It is zero after their last look.
	Until time.Time `json:"until,omitzero"`
}

// NoteDoubt puts the partitions of a broker's transaction in doubt. The response is a Result.
type NoteDoubt struct {
	TransactionalID string
	Producer        Producer
	Topics          Topics
}

// Look is the effect that asks partitions for the open records of a producer. If IsEpochOver is set, the node also aborts
// these records. It must always answer with a Looked.
type Look struct {
	TransactionalID string
	Doubt
	// IsAwaited is true if a request waits for the result.
	IsAwaited bool
}

// Looked is the result of a Look. It leaves out the partitions that cannot tell yet. The response is a Result.
type Looked struct {
	Look
	// Clean partitions have no open record of the producer.
	Clean Topics
	// Open partitions have one, or may not be asked.
	Open Topics
	// Past partitions have seen a later epoch, so they refuse late records.
	Past Topics
	// EpochAtBroker is the current epoch of a producer id that the broker has issued, or 0.
	EpochAtBroker Epoch
}

// Entity is part of Request.
func (r NoteDoubt) Entity() (string, bool) { return id(r.TransactionalID) }

// Entity is part of Request and Effect.
func (r Look) Entity() (string, bool) { return id(r.TransactionalID) }

// cleanFor is how long a request can use the result of a look. The node repeats the request at once, but a client may not.
const cleanFor = 5 * time.Second

// looks is the soft state of an id with doubts.
type looks struct {
	running map[Producer]bool
	clean   map[Producer]cleanPartitions
	refusal refusal
}

// cleanPartitions is the result of the latest look that a request has waited for.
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

// ExposedToLateWrites returns the partitions of a transaction in which a late write would open another one. All records
// of a commit were acknowledged, so the broker takes a late copy for a duplicate. But offsets have no sequence numbers.
func ExposedToLateWrites(topics Topics, commit bool) Topics {
	return slices.DeleteFunc(slices.Clone(topics), func(t Topic) bool {
		return !isAtBroker(t) || commit && t.Name != BrokerOffsetsTopic
	})
}

// noteDoubt adds to the doubts of an id.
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

// among returns the doubt's partitions that a producer is about to add. The argument added is nil if they are unknown.
func (d Doubt) among(p Producer, added Topics) Topics {
	switch {
	case d.Producer.ID != p.ID || d.Producer.Epoch > p.Epoch:
		return nil
	case added == nil:
		return d.Topics
	case !slices.ContainsFunc(added, isAtBroker):
		// An AddOffsetsToTxn waits for the look, because some libraries do not retry the TxnOffsetCommit that follows it.
		return ExposedToLateWrites(d.Topics, true)
	}
	return d.Topics.Within(added)
}

// admitDoubtful reports whether a producer may add partitions now. Then their doubts end. Otherwise it starts the looks.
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
		case p.Epoch < clean.epochAtBroker: // the broker refuses this zombie
		case !d.IsOfBroker && !d.Until.IsZero() && !slices.ContainsFunc(added, isAtBroker): // the TxnOffsetCommit adds the partition
		default:
			doubts[i].Topics, hasChanged = d.Topics.Without(wanted), true
		}
	}
	if isAdmitted && hasChanged {
		// An epoch that is over needs no record once its producer has a later one.
		m.storeDoubts(e, slices.DeleteFunc(doubts, func(d Doubt) bool {
			return len(d.Topics) == 0 && d.Producer.ID == p.ID && d.Producer.Epoch < p.Epoch
		}), out)
	}
	return isAdmitted
}

// lookWhileIdle runs at each sweep, while an id has a doubt with a time limit.
func (m *Machine) lookWhileIdle(e *entry, out *output) {
	m.aborts.Postpone(&e.looksAgain, m.now)
	for _, d := range e.doubts {
		if !d.Until.IsZero() {
			m.look(e, d, d.Topics, false, out)
		}
	}
}

// watched returns the partitions in which the sweeps look for late records of a producer id.
func (e *entry) watched(id ProducerID) (all Topics) {
	for _, d := range e.doubts {
		if d.Producer.ID == id && !d.Until.IsZero() {
			all = all.With(d.Topics)
		}
	}
	return all
}

// look starts a look at some of a doubt's partitions, unless one is running.
func (m *Machine) look(e *entry, d Doubt, topics Topics, isAwaited bool, out *output) {
	d.Topics = m.withoutPendingMarkers(e, d.Producer.ID, topics)
	if running := e.looking().running; len(d.Topics) > 0 && !running[d.Producer] && !m.holdsMarkers {
		running[d.Producer] = true
		out.Effect(Look{TransactionalID: e.id, Doubt: d, IsAwaited: isAwaited})
	}
}

// withoutPendingMarkers leaves out the partitions in which kcoord still has to end a transaction of a producer id.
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
	if e.looks == nil || !e.looks.running[r.Producer] { // an earlier machine has started the look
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
		m.look(e, *d, r.Topics.Within(d.Topics), r.IsAwaited, out) // the effect waits until the record is durable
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

// dropDoubts ends the doubts about a retired producer id, because their partitions may hold transactions that the log lacks.
func (m *Machine) dropDoubts(e *entry, id ProducerID, out *output) {
	if kept := slices.DeleteFunc(slices.Clone(e.doubts), func(d Doubt) bool { return d.Producer.ID == id }); len(kept) < len(e.doubts) {
		m.storeDoubts(e, kept, out)
	}
}

// storeDoubts replaces the doubts of an id. They are part of the producerChange, because that record is valid for both owners.
func (m *Machine) storeDoubts(e *entry, doubts []Doubt, out *output) {
	h := cmp.Or(e.producerChange(), &producerChange{Next: state.NoProducer})
	h.Doubts = slices.DeleteFunc(doubts, func(d Doubt) bool { return len(d.Topics) == 0 && !d.IsEpochOver })
	h.At = m.now
	h.store(e.id, out)
}

// applyDoubts follows an update of the producerChange. It ignores the doubts in a restored log, because their partitions may hold
// later transactions.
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
