package txnlog

import (
	"fmt"

	"github.com/kcoord/kcoord/internal/codec/recordbin"
)

//go:generate go run ../internal/codec/recordgen -schema records.schema -package txnlog

// Types of internal/codec/recordbin that are part of this package's API.
type (
	UnknownTags = recordbin.UnknownTags
	DecodeError = recordbin.DecodeError
	EncodeError = recordbin.EncodeError
)

// ErrUnknownType is wrapped by DecodeKey's error for an unknown record type. Callers skip, count and keep such a
// record. Every other error means that the bytes are damaged or have an incompatible version.
var ErrUnknownType = recordbin.ErrUnknownType

// Key is the result of DecodeKey. Only one key type exists so far.
type Key = *TransactionLogKey

// Value is the result of DecodeValue. Only one value type exists so far.
type Value = *TransactionLogValue

// DecodeKey decodes a record's key. The error wraps [ErrUnknownType] or is a [*DecodeError].
func DecodeKey(b []byte) (Key, error) {
	prefix, err := recordbin.Prefix("txnlog", "key", b)
	if err != nil {
		return nil, err
	}
	k := newKey(Type(prefix))
	if k == nil {
		return nil, fmt.Errorf("txnlog: key: %w %d", ErrUnknownType, prefix)
	}
	if err := k.Decode(b); err != nil {
		return nil, err
	}
	return k, nil
}

// DecodeValue decodes the value of a record whose key has type t. It also returns the value's version, which AppendTo
// needs. If b is nil, the record is a tombstone, and both the value and the error are nil. If b is empty but not nil,
// the value is damaged, as in Kafka.
//
// DecodeValue checks only the encoding. The state machine checks the values, for example the transaction status.
func DecodeValue(t Type, b []byte) (v Value, version int16, err error) {
	if b == nil {
		return nil, -1, nil
	}
	if v = NewValue(t); v == nil {
		return nil, -1, fmt.Errorf("txnlog: value: %w %d", ErrUnknownType, int16(t))
	}
	if version, err = v.Decode(b); err != nil {
		return nil, version, err
	}
	return v, version, nil
}
