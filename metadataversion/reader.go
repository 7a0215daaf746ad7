package metadataversion

import (
	"errors"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/txnlog"
)

// Log identifies the log of a record. The two logs use overlapping type numbers.
type Log uint8

// The logs.
const (
	GroupLog        Log = iota // __consumer_offsets
	TransactionsLog            // __transaction_state
)

// String returns the topic's name.
func (l Log) String() string {
	return [...]string{"__consumer_offsets", "__transaction_state"}[l]
}

// Outcome is what happens when a reader loads a record, from harmless to worst.
type Outcome uint8

// Outcomes.
const (
	Read             Outcome = iota
	Skipped                  // ignored with a warning
	Misread                  // decoded with the wrong layout, unnoticed
	Quarantined              // only in kcoord: the record's group gets retriable errors; other groups still work
	PartialPartition         // loading stops at the record, and the partition is served without the rest
	EmptyPartition           // loading fails and the partition is served as if it were empty
	FailedPartition          // loading fails and the partition is not served
)

// String describes the outcome in a word or two.
func (o Outcome) String() string {
	return [...]string{"read", "skipped", "misread", "quarantined", "partition partial", "partition empty", "partition not served"}[o]
}

// Reader describes how a release of Kafka, or kcoord, reads the two logs. docs/reference/records.md has a summary.
type Reader struct {
	highest [records]int16 // highest value version by record; None: the reader does not know the record's types
	fields  Fields         // tagged fields that the reader knows
	frozen  bool           // values under key type 0 (the legacy offset commit) are always version 0
	strict  bool           // only for kcoord: it accepts a value of an unknown version if decoding it as the highest known version uses every byte

	// These fields say what the reader does with a record that has an unknown type, has an unknown version, or is damaged. The
	// index is the Log.
	unknownType    [2]Outcome
	unknownVersion [2]Outcome
	damaged        [2]Outcome
}

// ReaderOf returns the reader of a release. For releases up to 3.9, the reader describes the Scala coordinators, which were the
// default then.
func ReaderOf(r Release) Reader {
	s := &states[r.last]
	reader := Reader{
		highest: s.reads, fields: s.fields, frozen: r.last >= V4_0_IV0,
		damaged:        [2]Outcome{EmptyPartition, PartialPartition},
		unknownVersion: [2]Outcome{EmptyPartition, PartialPartition},
		unknownType:    [2]Outcome{EmptyPartition, PartialPartition},
	}
	if r.Tolerates() {
		reader.highest[OffsetCommit], reader.highest[GroupMetadata], reader.highest[TransactionLog] = 4, 4, 1
		reader.unknownType = [2]Outcome{Skipped, Skipped}
	}
	if r.last >= V4_0_IV0 {
		reader.damaged[GroupLog], reader.unknownVersion = FailedPartition, [2]Outcome{FailedPartition, Skipped}
	}
	return reader
}

// KcoordReader returns kcoord's own reader.
func KcoordReader() Reader {
	s := &states[Latest]
	r := Reader{highest: s.reads, fields: allFields, frozen: true, strict: true}
	r.highest[GroupMetadata] = groupmeta.TypeGroupMetadata.HighestVersion()
	r.unknownType = [2]Outcome{Skipped, Skipped}
	r.unknownVersion = [2]Outcome{Quarantined, Quarantined}
	r.damaged = r.unknownVersion
	return r
}

// Knows reports whether the reader knows a record type of the group log.
func (r *Reader) Knows(t groupmeta.Type) bool {
	f := familyOf(t)
	return f < records && r.highest[f] != None
}

// Read returns what happens when the reader loads a record. A nil value is a tombstone.
func (r *Reader) Read(log Log, key, value []byte) Outcome {
	if log == TransactionsLog {
		return r.readTransaction(key, value)
	}
	t, err := groupmeta.TypeOfKey(key)
	switch {
	case err != nil:
		return r.damaged[log]
	case !r.Knows(t):
		return r.unknownType[log]
	}
	if _, err := groupmeta.DecodeKey(key); err != nil {
		return r.damaged[log]
	}
	if value == nil {
		return Read
	}
	if t == groupmeta.TypeLegacyOffsetCommit && !r.frozen {
		t = groupmeta.TypeOffsetCommit // both types share a schema
	}
	highest := r.highest[familyOf(t)]
	if t == groupmeta.TypeLegacyOffsetCommit {
		highest = 0
	}
	_, version, err := groupmeta.DecodeValue(t, value)
	return r.valueRead(log, version, highest, len(value), err)
}

func (r *Reader) readTransaction(key, value []byte) Outcome {
	k, err := txnlog.DecodeKey(key)
	switch {
	case errors.Is(err, txnlog.ErrUnknownType), err == nil && r.highest[TransactionLog] == None:
		return r.unknownType[TransactionsLog]
	case err != nil:
		return r.damaged[TransactionsLog]
	case value == nil:
		return Read
	}
	v, version, err := txnlog.DecodeValue(k.Type(), value)
	if err == nil && !r.strict {
		err = checkValue(v, r.fields)
	}
	return r.valueRead(TransactionsLog, version, r.highest[TransactionLog], len(value), err)
}

func (r *Reader) valueRead(log Log, version, highest int16, size int, err error) Outcome {
	unknown := size >= 2 && recordbin.Nearest(version, highest) != version
	switch {
	case unknown && r.strict && err == nil: // the highest known version has decoded every byte
		return Read
	case unknown && r.unknownVersion[log] == Misread && err != nil:
		return r.damaged[log]
	case unknown:
		return r.unknownVersion[log]
	case err != nil:
		return r.damaged[log]
	}
	return Read
}

// The valid transaction statuses, and the highest transaction version of a client.
const (
	statusEmpty   = 0
	highestStatus = 7
	highestClient = 2
)

var (
	errStatus     = errors.New("txnlog: TransactionLogValue: invalid transactionStatus")
	errPartitions = errors.New("txnlog: TransactionLogValue: transactionPartitions is null, which only state Empty allows")
	errClient     = errors.New("txnlog: TransactionLogValue: invalid clientTransactionVersion")
)

// checkValue reports values that can be decoded but that Kafka's coordinators refuse.
func checkValue(v txnlog.Value, known Fields) error {
	switch {
	case v.TransactionStatus < 0 || v.TransactionStatus > highestStatus:
		return errStatus
	case v.TransactionPartitionsNull && v.TransactionStatus != statusEmpty:
		return errPartitions
	case known&ClientTransactionVersion != 0 && (v.ClientTransactionVersion < 0 || v.ClientTransactionVersion > highestClient):
		return errClient
	}
	return nil
}
