package memlog

import (
	"cmp"
	"slices"

	"github.com/kcoord/kcoord/storage"
)

// shown is the state that loads and scans of a shard see: the latest durable record of each key, and the durable pending records.
// storage.Txn describes the rules for pending records.
type shown struct {
	latest   map[string]latest // by key
	pending  map[pendingKey]storage.Located
	replayed int // how many of the shard's durable records have been replayed
}

// latest is the latest record of a key. The record no longer belongs to a transaction, even if it was written in one.
type latest struct {
	storage.Located
	// commit is the offset of the control record that committed the record, or -1 if the record was not in a
	// transaction.
	commit storage.Offset
}

type pendingKey struct {
	producer int64
	key      string
}

// shown returns the state that loads and scans see. It first replays the records that have become durable since the last call.
// The result is valid while the caller holds the backend's lock.
func (s *shard) shown() *shown {
	if s.cached == nil {
		s.cached = &shown{latest: map[string]latest{}, pending: map[pendingKey]storage.Located{}}
	}
	v := s.cached
	for _, r := range s.durableRecs()[v.replayed:] {
		v.replayed++
		switch {
		case r.Txn.Kind.Control():
			v.resolve(r)
		case r.Value == nil:
			v.put(r, -1)
			for k := range v.pending {
				if k.key == string(r.Key) {
					delete(v.pending, k)
				}
			}
		case r.Txn.Kind == storage.Pending:
			v.pending[pendingKey{r.Txn.Producer, string(r.Key)}] = r
		default:
			v.put(r, -1)
		}
	}
	return v
}

func (v *shown) put(r storage.Located, commit storage.Offset) {
	r.Txn = storage.Txn{}
	v.latest[string(r.Key)] = latest{r, commit}
}

// resolve applies a control record: it ends the transaction of the record's producer.
func (v *shown) resolve(control storage.Located) {
	for k, r := range v.pending {
		if k.producer != control.Txn.Producer {
			continue
		}
		delete(v.pending, k)
		if l, has := v.latest[k.key]; control.Txn.Kind == storage.Commit && (!has || l.Offset < r.Offset) {
			v.put(r, control.Offset)
		}
	}
}

// live returns the offsets of all records that compaction keeps, including tombstones.
func (v *shown) live() map[storage.Offset]bool {
	keep := map[storage.Offset]bool{}
	for _, l := range v.latest {
		keep[l.Offset] = true
		keep[l.commit] = true
	}
	for _, r := range v.pending {
		keep[r.Offset] = true
	}
	return keep
}

// pendingOf returns pending records, sorted by offset. The function accept selects them by key.
func (v *shown) pendingOf(accept func(key []byte) bool) []storage.Located {
	var recs []storage.Located
	for _, r := range v.pending {
		if accept(r.Key) {
			recs = append(recs, r)
		}
	}
	slices.SortFunc(recs, func(a, b storage.Located) int { return cmp.Compare(a.Offset, b.Offset) })
	return recs
}
