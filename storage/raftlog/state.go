package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// Position identifies an entry.
type Position struct {
	Term  storage.Term
	Index uint64
}

// Vote is the state that raft stores besides the entries.
type Vote struct {
	Term   storage.Term
	For    uint64 // the raft id of the node that got this node's vote in Term, or 0
	Commit uint64 // the entries up to this index are committed
	// Recovering means that this node has lost entries or votes, and has not caught up since.
	Recovering bool
}

// State describes a Store. It is zero until the folder becomes part of a quorum.
type State struct {
	Vote Vote // Vote.Commit is at least Applied.Index
	// The Store has the entries after Truncated, up to and including Last.
	Truncated, Last Position
	Applied         Position
	Membership      []byte // as of Applied
	Epoch           int32  // the coordinator epoch as of Applied
}

// Keys of the database. Numbers have 8 bytes and are big endian.
var (
	appliedKey    = []byte{pebblelog.ReplicaSpace, 'a'} // term, index
	epochKey      = []byte{pebblelog.ReplicaSpace, 'c'} // coordinator epoch
	membershipKey = []byte{pebblelog.ReplicaSpace, 'm'}
	truncatedKey  = []byte{pebblelog.ReplicaSpace, 't'} // term, index
	voteKey       = []byte{pebblelog.ReplicaSpace, 'v'} // the fields of Vote: Term, For, Commit, and one byte for Recovering
)

// entryKey returns the key of an entry. Its value is the term, one byte for the type, and the data.
func entryKey(index uint64) []byte {
	key := [10]byte{pebblelog.ReplicaSpace, 'e'}
	binary.BigEndian.PutUint64(key[2:], index)
	return key[:]
}

func setNumbers(batch *pebble.Batch, key []byte, numbers ...uint64) error {
	return batch.Set(key, appendNumbers(make([]byte, 0, 16), numbers...), nil)
}

func appendNumbers(value []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		value = binary.BigEndian.AppendUint64(value, n)
	}
	return value
}

func (p Position) put(batch *pebble.Batch, key []byte) error {
	return setNumbers(batch, key, uint64(p.Term), p.Index)
}

func (v Vote) put(batch *pebble.Batch) error {
	value := appendNumbers(make([]byte, 0, 25), uint64(v.Term), v.For, v.Commit)
	if v.Recovering {
		return batch.Set(voteKey, append(value, 1), nil)
	}
	return batch.Set(voteKey, append(value, 0), nil)
}

// startAt replaces the stored state with one whose raft log is empty and continues after st.Applied.
func startAt(b *pebblelog.Backend, st State) error {
	if st.Vote.Term < st.Applied.Term {
		st.Vote.Term, st.Vote.For = st.Applied.Term, 0
	}
	st.Vote.Commit = st.Applied.Index
	return b.Update(true, func(batch *pebble.Batch) error {
		return errors.Join(
			st.Vote.put(batch), st.Applied.put(batch, appliedKey), st.Applied.put(batch, truncatedKey),
			setNumbers(batch, epochKey, uint64(st.Epoch)), batch.Set(membershipKey, st.Membership, nil),
		)
	})
}

// read reads the state with one iterator, which is a snapshot.
func (st *State) read(db pebble.Reader) error {
	iter, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{pebblelog.ReplicaSpace}, UpperBound: []byte{pebblelog.ReplicaSpace + 1}})
	if err != nil {
		return err
	}
	r := stateReader{iter: iter}
	r.numbers(voteKey, &st.Vote)
	r.numbers(truncatedKey, &st.Truncated)
	r.numbers(appliedKey, &st.Applied)
	var epoch int64
	r.numbers(epochKey, &epoch)
	st.Epoch, st.Membership = int32(epoch), r.bytes(membershipKey)
	st.Vote.Commit = max(st.Vote.Commit, st.Applied.Index)
	st.Last = st.Truncated
	iter.SetBounds(entryKey(st.Truncated.Index+1), entryKey(math.MaxUint64))
	if iter.Last() {
		var last Entry
		last, err = entryAt(iter)
		st.Last = last.Position
	}
	return errors.Join(err, r.err, iter.Close())
}

// stateReader reads keys and collects the errors. A missing key has the zero value.
type stateReader struct {
	iter *pebble.Iterator
	err  error
}

func (r *stateReader) bytes(key []byte) (value []byte) {
	if r.iter.SeekGE(key) && bytes.Equal(r.iter.Key(), key) {
		value = append(value, r.iter.Value()...)
	}
	r.err = errors.Join(r.err, r.iter.Error())
	return value
}

func (r *stateReader) numbers(key []byte, into any) {
	if value := r.bytes(key); value != nil {
		if _, err := binary.Decode(value, binary.BigEndian, into); err != nil {
			r.err = fmt.Errorf("%w: key %q has the value %x", storage.ErrCorrupt, key, value)
		}
	}
}
