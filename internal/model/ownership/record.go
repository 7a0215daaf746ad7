package ownership

import (
	"bytes"
	"encoding/binary"
)

// The key of a private record is a prefix, the length of the id, the id, and the record's label. Moves have their own
// prefix, so that a start finds them without reading the other records.
const (
	KeyPrefix    = "kcoord.own."
	MovePrefix   = KeyPrefix + "m"
	RecordPrefix = KeyPrefix + "r"
)

// Record is a private record of a name. Its label says what it is, and begins with the name of the package that writes
// it. A nil Value deletes the record. The machine keeps Value, so nobody may change it.
type Record struct {
	Label string
	Value []byte
}

// ProducerChange is the label of the record that leads a producer to the new owner of its id. Unlike other private records, it
// does not make the name kcoord's, and it outlasts a give-back.
const ProducerChange = "txn.handover"

// Guard is the label of the record that keeps the member check on for a group of the broker. It is a membercheck.Record. It shares
// the label ProducerChange, because any other label makes the group kcoord's.
const Guard = ProducerChange

// Key returns the key of a name's private record.
func Key(id, label string) []byte { return append(keyOf(RecordPrefix, id), label...) }

func keyOf(prefix, id string) []byte {
	return append(binary.BigEndian.AppendUint16([]byte(prefix), uint16(len(id))), id...)
}

// Prefixes returns the prefixes of the keys of all private records of a name.
func Prefixes(id string) [][]byte { return [][]byte{keyOf(MovePrefix, id), keyOf(RecordPrefix, id)} }

// IsPrivate reports whether a key belongs to a private record.
func IsPrivate(key []byte) bool { return bytes.HasPrefix(key, []byte(KeyPrefix)) }

// ParseKey splits the key of a private record. A move has no label.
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
