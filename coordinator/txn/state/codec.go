package state

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/txnlog"
)

// highestVersion is the highest known transaction version.
const highestVersion = 2

// longest is the maximum length of an id or topic in a record, in bytes.
const longest = math.MaxInt16

// Writable reports whether a record can store a name. Some of Kafka's requests can contain longer names.
func Writable(name string) bool { return len(name) <= longest }

// Codec translates records to Kafka's bytes and back. Each shard has its own.
type Codec struct {
	// Versions are the versions in which records are written. The zero value selects the latest ones. The field may change
	// between two calls of the shard's state machine.
	Versions metadataversion.RecordVersions
	// Unreadable is called for each unreadable record. It must not block.
	Unreadable func(id string, key []byte, problem error)
}

// Index returns the transactional id of a key. A key that cannot be decoded belongs to no id, and gets the class storage.Orphan.
func Index(_ storage.ShardID, key []byte) (entity []byte, class storage.Class) {
	k, err := txnlog.DecodeKey(key)
	if err != nil {
		return nil, storage.Orphan
	}
	return []byte(k.TransactionalID), storage.Header
}

// Append appends a record's key and value. It panics if the record cannot be encoded, because such a record is a bug in the
// caller.
func (c *Codec) Append(key, value []byte, r *Record) (k, v []byte, tombstone bool) {
	if r.Kind != KindTxn || r.Key != nil { // write the bytes unchanged
		return append(key, r.Key...), append(value, r.Value...), r.Tombstone
	}
	k, err := (&txnlog.TransactionLogKey{TransactionalID: r.ID}).AppendTo(key)
	v = value
	if err == nil && !r.Tombstone {
		v, err = r.Txn.value().AppendTo(value, c.version())
	}
	if err != nil {
		panic(fmt.Sprintf("transactional id %q: the record cannot be written: %v", r.ID, err))
	}
	return k, v, r.Tombstone
}

func (t *Txn) value() *txnlog.TransactionLogValue {
	v := &txnlog.TransactionLogValue{
		ProducerID:                       int64(t.Producer.ID),
		PreviousProducerID:               int64(t.Previous),
		NextProducerID:                   int64(t.Next),
		ProducerEpoch:                    int16(t.Producer.Epoch),
		NextProducerEpoch:                int16(t.NextEpoch),
		TransactionTimeoutMs:             int32(t.Timeout.Milliseconds()),
		TransactionStatus:                int8(t.Status),
		TransactionPartitionsNull:        t.Status == Empty, // as in Kafka
		TransactionLastUpdateTimestampMs: recordbin.Millis(t.Updated),
		TransactionStartTimestampMs:      recordbin.Millis(t.Started),
		ClientTransactionVersion:         t.Version,
		UnknownTags:                      t.Tags,
	}
	for _, topic := range t.Topics {
		v.TransactionPartitions = append(v.TransactionPartitions, txnlog.PartitionsSchema{Topic: topic.Name, PartitionIds: topic.Partitions})
	}
	return v
}

// Txn returns no transaction, because the records of the transaction log are not transactional.
func (c *Codec) Txn(*Record) storage.Txn { return storage.Txn{} }

// Decode reads a record. It keeps no reference to the bytes. An unreadable value quarantines the record's id when it is
// applied.
func (c *Codec) Decode(rec storage.Record) Record {
	key, value := rec.Key, rec.Value
	k, err := txnlog.DecodeKey(key)
	if err != nil { // an orphan, which belongs to no entity
		return Record{Kind: KindOther, Tombstone: value == nil, Key: slices.Clone(key), Value: slices.Clone(value)}
	}
	r := Record{Kind: KindTxn, ID: k.TransactionalID, Tombstone: value == nil}
	if value == nil {
		return r
	}
	if r.Txn, err = decode(value); err == nil {
		return r
	}
	if c.Unreadable != nil {
		c.Unreadable(r.ID, slices.Clone(key), err)
	}
	return Record{Kind: KindUnreadable, ID: r.ID, Key: slices.Clone(key), Value: slices.Clone(value), Problem: err}
}

// Exactly returns a record that is written with exactly these bytes. A nil value deletes the key.
func Exactly(key, value []byte) Record {
	var codec Codec // a Codec without the callback Unreadable, so nothing is reported
	r := codec.Decode(storage.Record{Key: key, Value: value})
	r.Key, r.Value = key, value
	return r
}

// decode reads a value. It refuses values that kcoord cannot use: states that are never written (Kafka accepts Dead and
// PrepareEpochFence, and fails later), transactions without partitions, and unknown transaction versions.
func decode(value []byte) (*Txn, error) {
	v := txnlog.NewTransactionLogValue()
	if _, err := v.Decode(value); err != nil {
		return nil, err
	}
	s := Status(v.TransactionStatus)
	switch {
	case v.TransactionStatus < 0 || !s.Written():
		return nil, fmt.Errorf("state: transaction status %d (written by a later version?)", v.TransactionStatus)
	case v.TransactionPartitionsNull && s != Empty:
		return nil, errors.New("state: partitions are null in a transaction with status " + s.String())
	case v.ClientTransactionVersion < 0 || v.ClientTransactionVersion > highestVersion:
		return nil, fmt.Errorf("state: transaction version %d (written by a later version?)", v.ClientTransactionVersion)
	}
	t := &Txn{
		Status:    s,
		Producer:  Producer{ProducerID(v.ProducerID), Epoch(v.ProducerEpoch)},
		Previous:  ProducerID(v.PreviousProducerID),
		Next:      ProducerID(v.NextProducerID),
		NextEpoch: Epoch(v.NextProducerEpoch),
		Timeout:   time.Duration(v.TransactionTimeoutMs) * time.Millisecond,
		Started:   recordbin.Instant(v.TransactionStartTimestampMs),
		Updated:   recordbin.Instant(v.TransactionLastUpdateTimestampMs),
		Version:   v.ClientTransactionVersion,
		Tags:      v.UnknownTags,
	}
	if s != Empty { // Kafka also ignores the partitions of an Empty transaction
		topics := make([]Topic, len(v.TransactionPartitions))
		for i, p := range v.TransactionPartitions {
			topics[i] = Topic{p.Topic, p.PartitionIds}
		}
		t.Topics = TopicsOf(topics...)
	}
	return t, nil
}
