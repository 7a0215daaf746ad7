package compare

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// unwrittenShard holds one record for each producer id with unwritten markers.
const unwrittenShard = upgrade.LedgerShard - 8

// unwrittenKey is the format of a key. It does not begin with one of Kafka's record types, so indexes assign the records to no
// group or transactional id.
const unwrittenKey = "kcoord.markers.%d"

// unwrittenMarker is the marker of a completed transaction that some partitions have not got yet. It is stored as JSON.
type unwrittenMarker struct {
	Kind   markerKind `json:"kind"`
	Topics txn.Topics `json:"topics"`
	// TopicIDs has the ids that the topics had before they vanished, if they are known.
	TopicIDs map[string][16]byte `json:"topicIds,omitempty"`

	// These fields describe the transaction, as in txn.Explanation.
	TransactionalID string       `json:"id"`
	Status          string       `json:"status"`
	Producer        txn.Producer `json:"producer"`
	Latest          txn.Epoch    `json:"latest"`
	Version         int16        `json:"version"`

	// Since is when the retention time of this marker began. Records from before release 0.7.0 have neither Since nor Commit.
	Since time.Time `json:"since,omitzero"`
	// Commit identifies the committed transaction whose consumer offsets are held back while this marker is unwritten. It is nil
	// if the transaction was aborted, or if the marker's topics are known to be deleted.
	Commit *txn.Committing `json:"commit,omitempty"`
	// MayHaveMarker is true for a transaction in doubt if another partition may already have received its marker.
	MayHaveMarker bool `json:"mayHaveMarker,omitempty"`
}

type markerKind string

const (
	markerSettled  markerKind = ""         // never stored
	markerDue      markerKind = "due"      // the partitions get the marker when they return
	markerRestored markerKind = "restored" // the partitions may hold a later transaction, and are judged when they return
	markerInDoubt  markerKind = "in-doubt" // an operator decides
)

func unwrittenOf(x txn.Explanation, kind markerKind, topics txn.Topics) unwrittenMarker {
	return unwrittenMarker{
		Kind: kind, Topics: topics, TransactionalID: x.TransactionalID, Status: x.Status, Producer: x.Producer, Latest: x.Latest, Version: x.Version,
		Since: time.Now(),
	}
}

// as returns a copy of m with the given kind and partitions.
func (m unwrittenMarker) as(kind markerKind, topics txn.Topics) unwrittenMarker {
	m.Kind, m.Topics = kind, topics
	return m
}

// fencing returns a copy of m that is due to be written to the given partitions. The copy has the highest possible producer
// epoch, like the markers of a retired producer id, so it fences the producer.
func (m unwrittenMarker) fencing(topics txn.Topics) unwrittenMarker {
	m.Latest, m.Version = math.MaxInt16, 0
	return m.as(markerDue, topics)
}

func (m unwrittenMarker) isCommit() bool { return m.Status == state.PrepareCommit.String() }

func (m unwrittenMarker) mayBeCommit() bool { return m.isCommit() || m.MayHaveMarker }

// unwrittenLog is the log of unwrittenShard. It is safe for concurrent use, and readers never wait for the disk.
type unwrittenLog struct {
	backend storage.Backend
	closing context.Context
	writing sync.Mutex

	mu         sync.RWMutex
	byProducer map[txn.ProducerID][]unwrittenMarker // holds only durable markers; a stored slice is never modified
}

func (l *unwrittenLog) open(closing context.Context, backend storage.Backend) error {
	l.closing, l.backend, l.byProducer = closing, backend, map[txn.ProducerID][]unwrittenMarker{}
	log, err := backend.Open(unwrittenShard, func(storage.Offset, error) {})
	if err != nil {
		return err
	}
	return log.Read(0, func(_ storage.Offset, r storage.Record) error {
		var id txn.ProducerID
		var markers []unwrittenMarker
		_, err := fmt.Sscanf(string(r.Key), unwrittenKey, &id)
		if err == nil && r.Value != nil {
			err = json.Unmarshal(r.Value, &markers)
		}
		if err != nil {
			return fmt.Errorf("%w: %q: %w", storage.ErrCorrupt, r.Key, err)
		}
		for i := range markers {
			if markers[i].Since.IsZero() {
				markers[i].Since = time.Now()
			}
		}
		l.apply(id, markers)
		return nil
	})
}

func (l *unwrittenLog) apply(id txn.ProducerID, markers []unwrittenMarker) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(markers) == 0 {
		delete(l.byProducer, id)
	} else {
		l.byProducer[id] = markers
	}
}

func (l *unwrittenLog) of(id txn.ProducerID) []unwrittenMarker {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.byProducer[id]
}

// topicsOf returns the partitions of a producer's unwritten markers of the given kinds.
func (l *unwrittenLog) topicsOf(id txn.ProducerID, kinds ...markerKind) (topics txn.Topics) {
	for _, m := range l.of(id) {
		if slices.Contains(kinds, m.Kind) {
			topics = topics.With(m.Topics)
		}
	}
	return topics
}

// all returns the unwritten markers of the given kinds.
func (l *unwrittenLog) all(kinds ...markerKind) []unwrittenMarker {
	l.mu.RLock()
	defer l.mu.RUnlock()
	all := slices.Concat(slices.Collect(maps.Values(l.byProducer))...)
	return slices.DeleteFunc(all, func(m unwrittenMarker) bool { return !slices.Contains(kinds, m.Kind) })
}

// put stores unwritten markers durably. Each one replaces the earlier markers of its producer for the same partitions.
func (l *unwrittenLog) put(markers ...unwrittenMarker) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	for _, m := range markers {
		if len(m.Topics) == 0 {
			continue
		}
		var next []unwrittenMarker
		for _, old := range l.of(m.Producer.ID) {
			if left := old.Topics.Without(m.Topics); len(left) > 0 {
				next = append(next, old.as(old.Kind, left))
			}
		}
		if m.Kind != markerSettled {
			next = append(next, m)
		}
		if err := l.write(m.Producer.ID, next); err != nil {
			return fmt.Errorf("storing the missing markers of transactional id %q: %w", m.TransactionalID, err)
		}
		l.apply(m.Producer.ID, next)
	}
	return nil
}

func (l *unwrittenLog) write(id txn.ProducerID, markers []unwrittenMarker) (err error) {
	record := storage.Record{Key: fmt.Appendf(nil, unwrittenKey, id), Time: time.Now()}
	if len(markers) > 0 {
		if record.Value, err = json.Marshal(markers); err != nil {
			return err
		}
	}
	return wait.Store(l.closing, l.backend.Open, unwrittenShard, []storage.Record{record})
}
