package groupmeta

import (
	"encoding/binary"
	"fmt"
	"unicode/utf8"

	"github.com/kcoord/kcoord/internal/codec/recordbin"
)

//go:generate go run ../internal/codec/recordgen -schema records.schema -package groupmeta -owner GroupID

// Types of internal/codec/recordbin that are part of this package's API.
type (
	NullString  = recordbin.NullString
	UUID        = recordbin.UUID
	UnknownTags = recordbin.UnknownTags
	DecodeError = recordbin.DecodeError
	EncodeError = recordbin.EncodeError
)

// Some returns a nullable string that is not null. It may be empty.
func Some(s string) NullString { return recordbin.Some(s) }

// ErrUnknownType is wrapped by the errors of DecodeKey and GroupOfKey for an unknown record type. Callers skip, count
// and keep such a record. Every other error means that the bytes are damaged or have an incompatible version.
var ErrUnknownType = recordbin.ErrUnknownType

// ErrUnknownVersion is wrapped by the error for a value with an unknown version. It applies only to record types that get no new
// versions, which records.schema marks as frozen.
var ErrUnknownVersion = recordbin.ErrUnknownVersion

// Key is a pointer to one of the generated key structs.
type Key interface {
	Type() Type
	// GroupID returns the group that the record belongs to.
	GroupID() string
	// AppendTo appends the key's bytes, including the prefix.
	AppendTo(dst []byte) ([]byte, error)
	// Decode reads the complete key, including the prefix.
	Decode(b []byte) error
	AppendJSON(dst []byte) []byte
}

// Value is a pointer to one of the generated value structs. It does not contain its version: Decode returns the
// version, and AppendTo takes it.
type Value interface {
	Type() Type
	// AppendTo appends the value's bytes in the given version, including the prefix.
	AppendTo(dst []byte, version int16) ([]byte, error)
	// Decode reads the complete value, including the prefix, and returns its version.
	Decode(b []byte) (version int16, err error)
	AppendJSON(dst []byte, version int16) []byte
}

// DecodeKey decodes the key of any record. The error wraps [ErrUnknownType] or is a [*DecodeError].
//
// If you already know the type, use the Decode method of its struct instead. That avoids allocating the struct.
func DecodeKey(b []byte) (Key, error) {
	prefix, err := recordbin.Prefix("groupmeta", "key", b)
	if err != nil {
		return nil, err
	}
	k := newKey(Type(prefix))
	if k == nil {
		return nil, fmt.Errorf("groupmeta: key: %w %d", ErrUnknownType, prefix)
	}
	if err := k.Decode(b); err != nil {
		return nil, err
	}
	return k, nil
}

// DecodeValue decodes the value of a record whose key has type t. It also returns the value's version, which AppendTo
// needs. If b is nil, the record is a tombstone, and both the value and the error are nil. If b is empty but not nil,
// the value is damaged, as in Kafka. Code that stores records must therefore keep nil and empty values apart.
//
// The error wraps [ErrUnknownType] or [ErrUnknownVersion] or is a [*DecodeError].
func DecodeValue(t Type, b []byte) (v Value, version int16, err error) {
	if b == nil {
		return nil, -1, nil
	}
	if v = NewValue(t); v == nil {
		return nil, -1, fmt.Errorf("groupmeta: value: %w %d", ErrUnknownType, int16(t))
	}
	if version, err = v.Decode(b); err != nil {
		return nil, version, err
	}
	return v, version, nil
}

// TypeOfKey returns the record type of a key of at least two bytes, even if the type is unknown.
func TypeOfKey(b []byte) (Type, error) {
	prefix, err := recordbin.Prefix("groupmeta", "key", b)
	return Type(prefix), err
}

// GroupOfKey returns the group and the type of a key. It does not allocate, because the returned group shares the
// memory of b. It does not check the bytes after the group. If the type is unknown, the error wraps [ErrUnknownType],
// but the returned type is valid. Any other error is a [*DecodeError].
func GroupOfKey(b []byte) (group []byte, t Type, err error) {
	if group, t, ok := groupOfOffset(b); ok {
		return group, t, nil
	}
	prefix, err := recordbin.Prefix("groupmeta", "key", b)
	if err != nil {
		return nil, 0, err
	}
	t = Type(prefix)
	name := t.KeyName()
	if name == "" {
		return nil, t, fmt.Errorf("groupmeta: key: %w %d", ErrUnknownType, prefix)
	}
	r := recordbin.NewReader(b, false, false) // a test checks that the first field of every key is the group
	group = r.Text("group")
	return group, t, r.Err("groupmeta", name, prefix)
}

// groupOfOffset is the fast path of GroupOfKey for valid keys of committed offsets, the most frequent records.
func groupOfOffset(b []byte) (group []byte, t Type, ok bool) {
	const at = 4 // offset of the group's name, after the type and the name's length
	if len(b) < at || Type(binary.BigEndian.Uint16(b)) != TypeOffsetCommit {
		return nil, 0, false
	}
	n := int(int16(binary.BigEndian.Uint16(b[2:])))
	if n < 0 || at+n > len(b) || !utf8.Valid(b[at:at+n]) {
		return nil, 0, false
	}
	return b[at : at+n], TypeOffsetCommit, true
}
