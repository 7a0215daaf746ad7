package state

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/storage"
)

// Txns is the state of a shard's transactional ids that is rebuilt from records (the hard state). It covers only the ids that are
// in memory.
type Txns struct {
	byID map[string]entity
}

// entity is the latest record of an id. It contains the whole state of the id.
type entity struct {
	record Record
	at     storage.Offset
}

// NewTxns returns an empty state.
func NewTxns() *Txns { return &Txns{byID: map[string]entity{}} }

// Txn returns an id's transaction, or nil if the id is not in memory, does not exist, or is unreadable.
func (s *Txns) Txn(id string) *Txn { return s.byID[id].record.Txn }

// Problem returns the unreadable record of a quarantined id.
func (s *Txns) Problem(id string) (Record, bool) {
	e, has := s.byID[id]
	return e.record, has && e.record.Kind == KindUnreadable
}

// At returns the offset of an id's record.
func (s *Txns) At(id string) (at storage.Offset, has bool) {
	e, has := s.byID[id]
	return e.at, has
}

// Evict removes an id from memory. Its record stays in the log.
func (s *Txns) Evict(id string) { delete(s.byID, id) }

// Apply adds a record to the state. The latest record of an id replaces earlier ones.
func (s *Txns) Apply(offset storage.Offset, rec *Record) {
	if rec.Kind == KindOther {
		return
	}
	if e, has := s.byID[rec.ID]; has && e.at > offset {
		return
	}
	if rec.Tombstone {
		delete(s.byID, rec.ID)
		return
	}
	s.byID[rec.ID] = entity{*rec, offset}
}

// Dump prints the state, in a fixed order.
func (s *Txns) Dump(w io.Writer) {
	for _, id := range slices.Sorted(maps.Keys(s.byID)) {
		e := s.byID[id]
		if t := e.record.Txn; t != nil {
			fmt.Fprintf(w, "txn %q at=%d %v\n", id, e.at, t)
		} else {
			fmt.Fprintf(w, "txn %q at=%d unreadable %x=%x: %v\n", id, e.at, e.record.Key, e.record.Value, e.record.Problem)
		}
	}
}

func (t *Txn) String() string {
	s := fmt.Sprintf("%v %v previous=%d next=%d/%d version=%d timeout=%v started=%d updated=%d", t.Status, t.Producer, t.Previous, t.Next, t.NextEpoch,
		t.Version, t.Timeout, recordbin.Millis(t.Started), recordbin.Millis(t.Updated))
	for _, topic := range t.Topics {
		s += fmt.Sprintf(" %s%v", topic.Name, topic.Partitions)
	}
	if t.Tags != "" {
		s += fmt.Sprintf(" tags=%x", string(t.Tags))
	}
	return s
}
