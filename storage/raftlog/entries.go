package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
)

// ErrTruncated means that an entry is not in the Store, usually because Truncate or Install has deleted it.
var ErrTruncated = errors.New("raftlog: the entry is not stored")

// Entry is an entry of raft's log. Only ApplyStored interprets Type and Data.
type Entry struct {
	Position
	Type uint8
	Data []byte
}

const entryHeader = 8 + 1 // term and type

// Append stores a vote and consecutive entries atomically. A zero Vote keeps the stored one. The entries replace all
// stored entries from their first index on.
func (s *Store) Append(v Vote, es []Entry, sync bool) error {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	s.appending.Lock()
	defer s.appending.Unlock()
	if len(es) > 0 && es[0].Index > s.last+1 {
		return fmt.Errorf("append entry %d: the last entry is %d", es[0].Index, s.last)
	}
	return s.backend.Update(sync, func(batch *pebble.Batch) error {
		if v != (Vote{}) {
			if err := v.put(batch); err != nil {
				return err
			}
		}
		if len(es) == 0 {
			return batch.LogData(nil, nil) // pebble does not sync an empty batch
		}
		return s.putEntries(batch, es)
	})
}

func (s *Store) putEntries(batch *pebble.Batch, es []Entry) error {
	if es[0].Index <= s.last {
		if err := batch.DeleteRange(entryKey(es[0].Index), entryKey(s.last+1), nil); err != nil {
			return err
		}
	}
	for _, e := range es {
		key := entryKey(e.Index)
		op := batch.SetDeferred(len(key), entryHeader+len(e.Data))
		copy(op.Key, key)
		binary.BigEndian.PutUint64(op.Value, uint64(e.Term))
		op.Value[entryHeader-1] = e.Type
		copy(op.Value[entryHeader:], e.Data)
		if err := op.Finish(); err != nil {
			return err
		}
		s.last = e.Index
	}
	return nil
}

// Entries returns the entries from index lo up to, but not including, hi. It stops before their data exceeds maxBytes,
// but always returns the first entry.
func (s *Store) Entries(lo, hi, maxBytes uint64) (es []Entry, err error) {
	if lo >= hi {
		return nil, nil
	}
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	err = s.backend.View(func(db pebble.Reader) error {
		iter, err := db.NewIter(&pebble.IterOptions{LowerBound: entryKey(lo), UpperBound: entryKey(hi)})
		if err != nil {
			return err
		}
		var size uint64
		for ok := iter.First(); ok; ok = iter.Next() {
			e, err := entryAt(iter)
			if size += uint64(len(e.Data)); err != nil || e.Index != lo+uint64(len(es)) || len(es) > 0 && size > maxBytes {
				return errors.Join(err, iter.Close())
			}
			es = append(es, e)
		}
		return iter.Close()
	})
	if err == nil && len(es) == 0 {
		err = ErrTruncated
	}
	return es, err
}

// entryAt returns a copy of the iterator's current entry.
func entryAt(iter *pebble.Iterator) (Entry, error) {
	index := binary.BigEndian.Uint64(iter.Key()[2:])
	value, err := iter.ValueAndErr()
	if err != nil {
		return Entry{}, err
	}
	if len(value) < entryHeader {
		return Entry{}, fmt.Errorf("%w: entry %d has only %d bytes", storage.ErrCorrupt, index, len(value))
	}
	at := Position{storage.Term(binary.BigEndian.Uint64(value)), index}
	return Entry{at, value[entryHeader-1], append([]byte(nil), value[entryHeader:]...)}, nil
}

// Truncate deletes the applied entries up to and including a position, without a sync.
func (s *Store) Truncate(through Position) error {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	s.applying.Lock()
	defer s.applying.Unlock()
	if through.Index > s.applied {
		return fmt.Errorf("truncate through entry %d: the last applied entry is %d", through.Index, s.applied)
	}
	if through.Index <= s.truncated {
		return nil
	}
	from := s.truncated + 1
	s.truncated = through.Index
	return s.backend.Update(false, func(batch *pebble.Batch) error {
		return errors.Join(batch.DeleteRange(entryKey(from), entryKey(through.Index+1), nil), through.put(batch, truncatedKey))
	})
}
