package storage

import (
	"errors"
	"math/bits"
	"time"
)

// ShardID is the number of a partition of __consumer_offsets or __transaction_state, from 0.
type ShardID int32

// Offset is the position of a record in its shard's log, from 0.
type Offset int64

// Term is the number of a leadership in a quorum. Each election raises it.
type Term uint64

// Record is a record with Kafka's own key and value bytes. A nil Value is a tombstone.
type Record struct {
	Key, Value []byte
	// Time is the record's timestamp. The log stores it in milliseconds.
	Time time.Time
	// Txn is the transaction that the record belongs to, if any.
	Txn Txn
	// Replaces says how many offsets before this record there is a record with the same key that is not a tombstone. 1 means the
	// previous record of the log, and 0 means that no such record is known.
	//
	// The field is only a hint that lets the backend do less work, and is not stored. With a wrong hint, pebblelog saves no work,
	// and memlog panics.
	Replaces int64
}

// BatchSize returns the size in bytes of an uncompressed Kafka record batch with these records. All records must have the same
// Time.
func BatchSize(recs []Record) int {
	const header, attributesTimeAndHeaders = 61, 3
	size := header
	for i := range recs {
		r := &recs[i]
		body := attributesTimeAndHeaders + varintSize(i) + bytesSize(r.Key) + bytesSize(r.Value)
		size += varintSize(body) + body
	}
	return size
}

// bytesSize returns the encoded size of b, including the length before it. nil is encoded as the length -1.
func bytesSize(b []byte) int {
	if b == nil {
		return 1
	}
	return varintSize(len(b)) + len(b)
}

// varintSize returns the size of a non-negative number as a zigzag varint.
func varintSize(n int) int { return (bits.Len64(uint64(n)<<1|1) + 6) / 7 }

// Class determines when a record is read: when its shard is opened, or only when its group or transactional id is loaded. A third
// class has the records that belong to no group or transactional id.
type Class uint8

const (
	// Header records are read when the shard is opened. They are few and small: they show that a group or transactional id
	// exists, and whether it needs a timer.
	Header Class = iota
	// Body records, such as committed offsets, are read when their group or transactional id is loaded.
	Body
	// Orphan records belong to no group or transactional id, as far as the Index can tell. They include the record types that
	// kcoord adds to Kafka's, which are read by their keys (see OrphanReader). They also include records whose keys this version
	// cannot decode. Those are kept for a later version.
	Orphan
)

// Index returns the entity (a group or transactional id) that a record's key belongs to, and the record's class. Shards
// may contain different kinds of keys.
//
// Index must be a pure function that is safe for concurrent use. The returned entity may share the memory of the key.
// For orphans, the entity is ignored. Index is not called for control records.
type Index func(shard ShardID, key []byte) (entity []byte, class Class)

var (
	// ErrLocked means that another process uses the data folder.
	ErrLocked = errors.New("storage: the folder is in use by another process")
	// ErrFormat means that the data folder has a format that this build does not know.
	ErrFormat = errors.New("storage: unknown on-disk format")
	// ErrClosed means that the backend was closed, or that the shard was opened again, which fences its earlier Log.
	ErrClosed = errors.New("storage: closed")
	// ErrDeposed means that this node no longer leads its quorum. Records that were not reported as durable may still
	// be committed by the next leader.
	ErrDeposed = errors.New("storage: this node no longer leads the quorum")
	// ErrCorrupt means that the stored bytes differ from those that were written.
	ErrCorrupt = errors.New("storage: corrupt")
)

// Backend holds the logs of all shards of one coordinator.
type Backend interface {
	// Open opens a shard's log. The backend calls the function durable whenever more of the log is on disk. Its
	// argument end is the offset after the last durable record. The calls are in order, from one goroutine at a time,
	// and never from within Append. The function must not call the backend. It must not block either, because all
	// shards share its goroutine.
	//
	// If an append fails, the function durable gets the error. It is then unknown whether the records were written. The
	// log accepts no more records and must be opened again.
	//
	// If the shard is already open, its earlier Log is fenced: the methods of that Log return ErrClosed, and its
	// function durable is not called after Open returns. All records that it appended are durable and below the new
	// Log's End.
	Open(shard ShardID, durable func(end Offset, err error)) (Log, error)
	// Close makes all appended records durable, reports them to the durable callbacks, and closes the backend.
	Close() error
}

// Log is the log of one shard. Only Read is safe for concurrent use. No method waits for a sync.
type Log interface {
	// End returns the offset of the next record.
	End() Offset
	// Append adds records as one atomic step: after a crash, either all or none of them exist. The log does not keep
	// recs or their bytes.
	Append(recs []Record) error
	// AppendLazily is like Append, but the records wait a short time for a sync that other records need. Closing the backend or
	// opening the shard again ends the wait.
	//
	// If AppendLazily returns nil, its records become durable no later than any record that is appended afterwards to this shard,
	// or to a shard with a higher id. So a crash or a new leader never keeps such a later record without them.
	AppendLazily(recs []Record) error
	// Hurry ends the wait of this log's lazy records.
	Hurry()
	// Current reports whether this node is certain that it still leads its quorum. The result is always true if the node does not
	// belong to a quorum. If the result is true, state that the caller read before the call is not stale.
	Current() bool
	// Confirm asks the quorum whether this node is still its leader. If it is, the backend calls the function confirmed.
	// Otherwise the backend passes an error to the function named durable that Backend.Open received. Confirmations arrive in
	// order. The function confirmed must follow the rules that Backend.Open states for the function durable.
	Confirm(confirmed func())
	// Load visits the latest durable record of each key of an entity (a group or transactional id), and skips tombstones. It
	// visits first the records of the class Header, then those of the class Body, each in key order. Then it visits the pending
	// records of open transactions, in offset order. Records of a committed transaction are reported as plain records.
	//
	// Load does not see records that are not durable yet. So an entity may be evicted from memory only when all of its records
	// are durable. The bytes are valid only during visit.
	Load(entity []byte, visit func(Offset, Record) error) error
	// ScanBodies visits the latest durable records of the class Body for several entities (groups or transactional ids). It skips
	// tombstones and the pending records of open transactions. It is faster than calling Load for each entity. The slice entities
	// must be sorted. The function visit gets indexes into that slice, in ascending order. The bytes are valid only during visit.
	ScanBodies(entities []string, visit func(entity int, at Offset, r Record)) error

	// ScanEntities is like ScanBodies, but also visits each entity's Header records before its Body records. Records of other
	// entities may come in between. If visit returns false, the scan may skip the entity's remaining records.
	ScanEntities(entities []string, visit func(entity int, at Offset, r Record) (wantsMore bool)) error

	OrphanReader

	// Entities visits every entity (a group or transactional id) that has a durable record other than a tombstone, in byte order.
	// It passes the entity's records of the class Header, in key order. It also passes whether the entity has pending records,
	// which belong to open transactions. The bytes are valid only during visit.
	Entities(visit func(entity []byte, headers []Located, pending bool) error) error
	// Read visits the durable records from an offset on, in offset order. This includes control records, but not
	// records that compaction has removed. Read uses one snapshot of the log, even if it takes long. The bytes are
	// valid only during visit.
	//
	// If the function visit returns an error, Load, Entities and Read stop and return this error unchanged.
	Read(from Offset, visit func(Offset, Record) error) error
}

// Located is a record with its offset.
type Located struct {
	Offset Offset
	Record
}

// OrphanReader is the part of a Log that looks up orphans by key. An orphan is a record that the Index assigns to no group or
// transactional id.
type OrphanReader interface {
	// LoadOrphans is like Log.Load, but visits the records of the class Orphan whose keys begin with one of the prefixes. It
	// handles the prefixes in the given order, and ignores the pending records of open transactions.
	LoadOrphans(prefixes [][]byte, visit func(Offset, Record) error) error

	// ScanOrphans is like LoadOrphans for one prefix, but skips the keys that sort before from.
	ScanOrphans(prefix, from []byte, visit func(Offset, Record) error) error
}
