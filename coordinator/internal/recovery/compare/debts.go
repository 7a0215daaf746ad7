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

// debtShard holds one record for each producer id with debts. Earlier releases replicate it, but do not read it.
const debtShard = upgrade.LedgerShard - 8

// debtKey is the format of a key. It does not begin with a type of Kafka's records, so indexes treat the records as orphans.
const debtKey = "kcoord.markers.%d"

// debt names partitions that have not got the marker of a completed transaction. It is stored as JSON.
type debt struct {
	Kind   debtKind   `json:"kind"`
	Topics txn.Topics `json:"topics"`
	// TopicIDs has the ids that the topics had before they vanished, if they are known.
	TopicIDs map[string][16]byte `json:"topicIds,omitempty"`

	// These fields describe the transaction, as in txn.Explanation.
	TransactionalID string       `json:"id"`
	Status          string       `json:"status"`
	Producer        txn.Producer `json:"producer"`
	Latest          txn.Epoch    `json:"latest"`
	Version         int16        `json:"version"`

	// Since is the start of the retention time. Releases before 0.7.0 do not store it, and drop the field Commit too.
	Since time.Time `json:"since,omitzero"`
	// Commit identifies the commit whose offsets are held back. It is nil for an abort, and for topics that are known to be deleted.
	Commit *txn.Committing `json:"commit,omitempty"`
	// MayHaveMarker is true for a transaction in doubt if another partition may have its marker.
	MayHaveMarker bool `json:"mayHaveMarker,omitempty"`
}

type debtKind string

const (
	debtSettled  debtKind = ""         // never stored
	debtDue      debtKind = "due"      // the partitions get the marker when they return
	debtRestored debtKind = "restored" // the partitions may hold a later transaction, and are judged when they return
	debtInDoubt  debtKind = "in-doubt" // an operator decides
)

func debtOf(x txn.Explanation, kind debtKind, topics txn.Topics) debt {
	return debt{
		Kind: kind, Topics: topics, TransactionalID: x.TransactionalID, Status: x.Status, Producer: x.Producer, Latest: x.Latest, Version: x.Version,
		Since: time.Now(),
	}
}

// as returns another debt of the same transaction.
func (d debt) as(kind debtKind, topics txn.Topics) debt {
	d.Kind, d.Topics = kind, topics
	return d
}

// fencing returns a due debt whose markers have the highest epoch, as those of a retired producer id.
func (d debt) fencing(topics txn.Topics) debt {
	d.Latest, d.Version = math.MaxInt16, 0
	return d.as(debtDue, topics)
}

func (d debt) isCommit() bool { return d.Status == state.PrepareCommit.String() }

func (d debt) mayBeCommit() bool { return d.isCommit() || d.MayHaveMarker }

// debtLog is the log of debtShard. It is safe for concurrent use, and readers never wait for the disk.
type debtLog struct {
	backend storage.Backend
	closing context.Context
	writing sync.Mutex

	mu         sync.RWMutex
	byProducer map[txn.ProducerID][]debt // only durable debts; the slices never change
}

func (l *debtLog) open(closing context.Context, backend storage.Backend) error {
	l.closing, l.backend, l.byProducer = closing, backend, map[txn.ProducerID][]debt{}
	log, err := backend.Open(debtShard, func(storage.Offset, error) {})
	if err != nil {
		return err
	}
	return log.Read(0, func(_ storage.Offset, r storage.Record) error {
		var id txn.ProducerID
		var debts []debt
		_, err := fmt.Sscanf(string(r.Key), debtKey, &id)
		if err == nil && r.Value != nil {
			err = json.Unmarshal(r.Value, &debts)
		}
		if err != nil {
			return fmt.Errorf("%w: %q: %w", storage.ErrCorrupt, r.Key, err)
		}
		for i := range debts {
			if debts[i].Since.IsZero() {
				debts[i].Since = time.Now()
			}
		}
		l.apply(id, debts)
		return nil
	})
}

func (l *debtLog) apply(id txn.ProducerID, debts []debt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(debts) == 0 {
		delete(l.byProducer, id)
	} else {
		l.byProducer[id] = debts
	}
}

func (l *debtLog) of(id txn.ProducerID) []debt {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.byProducer[id]
}

// topicsOf returns the partitions in a producer's debts of some kinds.
func (l *debtLog) topicsOf(id txn.ProducerID, kinds ...debtKind) (topics txn.Topics) {
	for _, d := range l.of(id) {
		if slices.Contains(kinds, d.Kind) {
			topics = topics.With(d.Topics)
		}
	}
	return topics
}

// all returns the debts of some kinds.
func (l *debtLog) all(kinds ...debtKind) []debt {
	l.mu.RLock()
	defer l.mu.RUnlock()
	all := slices.Concat(slices.Collect(maps.Values(l.byProducer))...)
	return slices.DeleteFunc(all, func(d debt) bool { return !slices.Contains(kinds, d.Kind) })
}

// put stores debts durably. Each one replaces the earlier debts of its producer in its partitions.
func (l *debtLog) put(debts ...debt) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	for _, d := range debts {
		if len(d.Topics) == 0 {
			continue
		}
		var next []debt
		for _, old := range l.of(d.Producer.ID) {
			if left := old.Topics.Without(d.Topics); len(left) > 0 {
				next = append(next, old.as(old.Kind, left))
			}
		}
		if d.Kind != debtSettled {
			next = append(next, d)
		}
		if err := l.write(d.Producer.ID, next); err != nil {
			return fmt.Errorf("storing the missing markers of transactional id %q: %w", d.TransactionalID, err)
		}
		l.apply(d.Producer.ID, next)
	}
	return nil
}

func (l *debtLog) write(id txn.ProducerID, debts []debt) (err error) {
	record := storage.Record{Key: fmt.Appendf(nil, debtKey, id), Time: time.Now()}
	if len(debts) > 0 {
		if record.Value, err = json.Marshal(debts); err != nil {
			return err
		}
	}
	return wait.Store(l.closing, l.backend.Open, debtShard, []storage.Record{record})
}
