package ownership

import (
	"bytes"
	"encoding/binary"
)

// The key of a private record consists of a prefix, the length of the id, the id, and the record's label. The records of moves
// have their own prefix, so that a starting node can find them without reading the other records.
const (
	KeyPrefix    = "kcoord.own."
	MovePrefix   = KeyPrefix + "m"
	RecordPrefix = KeyPrefix + "r"
)

// Record is a private record: data of kcoord's own about a group or transactional id. Its label says what it is, and begins with
// the name of the package that writes it. A nil Value deletes the record. The state machine keeps Value, so nobody may change it.
type Record struct {
	Label string
	Value []byte
}

// ProducerChange is the label of a private record about a transactional id that has moved between the broker and kcoord. kcoord
// uses the record to switch the producer to a new producer id. Unlike other private records, this one does not make kcoord the
// owner of the transactional id, and it stays when kcoord gives that id back to the broker.
const ProducerChange = "txn.handover"

// Guard is the label of the record that makes kcoord keep checking the transactional commits of a group that the broker owns. The
// record is a membercheck.Record.
//
// The record must not make kcoord the group's owner. ProducerChange is the only label that does not have that effect, so Guard
// has the same value.
const Guard = ProducerChange

// Key returns the key of a private record of a group or transactional id.
func Key(id, label string) []byte { return append(keyOf(RecordPrefix, id), label...) }

func keyOf(prefix, id string) []byte {
	return append(binary.BigEndian.AppendUint16([]byte(prefix), uint16(len(id))), id...)
}

// Prefixes returns the key prefixes that cover all private records of a group or transactional id.
func Prefixes(id string) [][]byte { return [][]byte{keyOf(MovePrefix, id), keyOf(RecordPrefix, id)} }

// IsPrivate reports whether a key belongs to a private record.
func IsPrivate(key []byte) bool { return bytes.HasPrefix(key, []byte(KeyPrefix)) }

// ParseKey splits the key of a private record. The label is empty for the record of a Move.
func ParseKey(key []byte) (id, label string, ok bool) {
	rawID, rawLabel, ok := SplitKey(key)
	return string(rawID), string(rawLabel), ok
}

// SplitKey is like ParseKey, but does not copy.
func SplitKey(key []byte) (id, label []byte, ok bool) {
	const at = len(RecordPrefix) + 2
	if len(key) < at || !bytes.HasPrefix(key, []byte(RecordPrefix)) && !bytes.HasPrefix(key, []byte(MovePrefix)) {
		return nil, nil, false
	}
	end := at + int(binary.BigEndian.Uint16(key[at-2:]))
	if end > len(key) {
		return nil, nil, false
	}
	return key[at:end], key[end:], true
}
