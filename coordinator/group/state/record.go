package state

import (
	"math"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
)

// MaxString is the length of the longest string that all versions of the records can hold.
const MaxString = math.MaxInt16

// TooLong reports whether a string exceeds MaxString. Kafka's flexible protocol versions can carry such strings.
func TooLong(s string) bool { return len(s) > MaxString }

// Record is a decoded record of a group. Most records are offset commits, so the fields of a commit are stored inline and need no
// allocation of their own.
type Record struct {
	Kind  Kind
	Group string
	// Tombstone means that the record deletes its key.
	Tombstone bool
	// Txn is the transaction of the record. A record of the kind KindMarker ends the transaction.
	Txn storage.Txn

	// Topic and Partition are only set for KindOffset. For other kinds, Offset contains only the field At. For
	// KindOther, its field Committed is the record's timestamp in the log, or zero if that is not known.
	Topic     string
	Partition int32
	Offset    Offset

	// Classic is only set for KindGroup. It is nil for a tombstone.
	Classic *Classic

	// CoordinatorEpoch is only set for KindMarker.
	CoordinatorEpoch int32

	// Key and Value are the stored bytes of a record of the kind KindOther, KindUnreadable or KindOrphan. The record
	// owns them, and they are written unchanged. Records of other kinds can have them, too (see Exactly).
	Key, Value []byte
	// Problem is the decoding error of an unreadable record, with type, version and byte position.
	Problem error

	// LegacyKey means that the key is an OffsetCommitKey of version 0. The log keeps such a record next to the one with
	// the key of version 1.
	LegacyKey bool
}

// Kind is the type of a Record.
type Kind uint8

const (
	KindOffset     Kind = iota // OffsetCommitKey and OffsetCommitValue
	KindGroup                  // GroupMetadataKey and GroupMetadataValue
	KindOther                  // any other type (ConsumerGroup*, ShareGroup*, StreamsGroup* or unknown), which is kept as bytes
	KindUnreadable             // a known key with a value that cannot be decoded
	KindOrphan                 // a key that belongs to no group; kept in the log, but not part of the state
	KindMarker                 // a control record that ends a transaction; it belongs to no group
)

// Offset is a committed offset (OffsetCommitValue).
type Offset struct {
	Offset      int64
	LeaderEpoch int32 // -1: none
	Metadata    string
	Committed   time.Time
	Expires     time.Time // zero: offsets.retention.minutes applies (KIP-211)
	TopicID     [16]byte  // zero if not known
	// At is the offset of the record in the log. It is 0 until the record is applied.
	At storage.Offset
	// Habit tracks how the partition is usually committed, so that the history can notice unusual commits. It is never stored, so
	// it is zero for a record from the log.
	Habit history.Habit
}

// Classic is one generation of a classic group, as the group's record stores it (GroupMetadataValue). It is immutable once it is
// part of a Record.
type Classic struct {
	ProtocolType string
	Generation   int32
	Protocol     *string // nil if the generation has none
	Leader       *string // nil if there are no members, or if the group must rebalance when it is loaded
	// Since is the time at which the group entered its current state. It is zero if that is not known, as in records before
	// version 2.
	Since   time.Time
	Members []Member
}

// Member is a member of a classic group, as the group's record stores it.
type Member struct {
	ID               string
	InstanceID       *string
	ClientID         string
	ClientHost       string
	RebalanceTimeout time.Duration
	SessionTimeout   time.Duration
	Subscription     []byte // the member's metadata for the protocol
	Assignment       []byte
}
