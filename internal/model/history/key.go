package history

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// KeyPrefix begins the keys of all history records. Unlike kcoord's other private records, they are not loaded together with
// their group or transactional id.
const KeyPrefix = "kcoord.own.h"

// Stream is a class of history records. It comes first in a key, so that one scan finds a stream's records for all groups and
// transactional ids. Stream values are stored on disk, so they must never change.
type Stream byte

// The streams that the state machines write. Each record is one Event.
const (
	// Events is the main stream. It has all events except two sorts: the periodic samples of offsets, and the events that belong
	// in the stream Deletions.
	Events Stream = 'e'
	// Deletions has the events that end a group in kcoord: GroupDeleted, GroupExpired and GivenBack.
	Deletions Stream = 'd'
)

// RecentSamples is the stream of the latest periodic samples of offsets. It has one record for each group. Package historystore
// writes it.
const RecentSamples Stream = 'r'

// Watched is the stream that stores the last seen state of each group that the broker owns. kcoord compares a group's new state
// with the stored one to derive events. The stream's keys do not have the format of Key, and the limits of the history do not
// apply to it.
const Watched Stream = 'w'

// WatchedGroups returns the key prefix of the watched groups' records. The group's id follows the prefix.
func WatchedGroups() []byte { return append(Watched.Prefix(), 'g') }

// GroupOfKey returns the id of the group to which a record's key belongs, in any stream. The group determines the record's shard.
func GroupOfKey(key []byte) (id string, ok bool) {
	if id, isWatched := bytes.CutPrefix(key, WatchedGroups()); isWatched {
		return string(id), true
	}
	k, ok := ParseKey(key)
	return k.ID, ok && k.Kind == entity.Group
}

// Key is the key of a history record. In a stream, the records of one group or transactional id sort by At, and then by Sequence.
type Key struct {
	Stream Stream
	entity.Name
	At time.Time // in whole milliseconds; earlier times than 1970 are stored as 1970
	// Sequence grows with each event of a shard, even if the clock goes back.
	Sequence uint64
}

// MaxID is the length of the longest id that has a history. Kafka's records cannot hold longer ones.
const MaxID = 1<<15 - 1

// Prefix returns the prefix of the stream's keys.
func (s Stream) Prefix() []byte { return append([]byte(KeyPrefix), byte(s)) }

// PrefixOf returns the prefix of the stream's keys for one group or transactional id. The id must not exceed MaxID.
func (s Stream) PrefixOf(name entity.Name) []byte {
	b := append(make([]byte, 0, idAt+len(name.ID)+keySuffix), KeyPrefix...)
	b = binary.BigEndian.AppendUint16(append(b, byte(s), byte(name.Kind)), uint16(len(name.ID)))
	return append(b, name.ID...)
}

const (
	idAt      = len(KeyPrefix) + 4 // the id's position in a key; the 4 bytes are the Stream (1), the entity.Kind (1) and the id's length (2)
	keySuffix = 16                 // the size of the time and the sequence number, which end a key
)

// Bytes returns the stored form of the key.
func (k Key) Bytes() []byte {
	b := binary.BigEndian.AppendUint64(k.Stream.PrefixOf(k.Name), uint64(max(k.At.UnixMilli(), 0)))
	return binary.BigEndian.AppendUint64(b, k.Sequence)
}

// IsKey reports whether a key belongs to a history record.
func IsKey(key []byte) bool { return bytes.HasPrefix(key, []byte(KeyPrefix)) }

// ParseKey is the reverse of Key.Bytes. It returns false if the key does not have that format. Callers skip such a record.
func ParseKey(key []byte) (Key, bool) {
	if !IsKey(key) || len(key) < idAt {
		return Key{}, false
	}
	end := idAt + int(binary.BigEndian.Uint16(key[idAt-2:]))
	if len(key) != end+keySuffix || key[end] >= 0x80 {
		return Key{}, false
	}
	return Key{
		Stream:   Stream(key[idAt-4]),
		Name:     entity.Name{Kind: entity.Kind(key[idAt-3]), ID: string(key[idAt:end])},
		At:       time.UnixMilli(int64(binary.BigEndian.Uint64(key[end:]))).UTC(),
		Sequence: binary.BigEndian.Uint64(key[end+8:]),
	}, true
}
