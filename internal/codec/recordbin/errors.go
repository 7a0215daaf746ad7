package recordbin

import (
	"errors"
	"fmt"
)

// ErrUnknownType is wrapped by the error for a key whose record type is not in the schema. The record is not damaged:
// callers skip, count and keep it (KIP-915).
var ErrUnknownType = errors.New("unknown record type")

// ErrUnknownVersion is wrapped by the error for a version that a record type does not have.
var ErrUnknownVersion = errors.New("unknown version")

// DecodeError reports the position and the cause of a decoding error.
type DecodeError struct {
	Package string // the codec's package; the message starts with it
	Record  string // type of the key or value, for example OffsetCommitValue
	Version int16  // stored version of a value; for a key, its record type
	Offset  int    // position in the record; the two-byte prefix is at 0
	Field   string // path with Kafka's names, for example members[2].clientId; empty for the whole record
	Problem string

	noVersion bool
}

func (e *DecodeError) Error() string {
	at := e.Package + ": " + e.Record
	if !e.noVersion {
		at += fmt.Sprintf(" v%d", e.Version)
	}
	at += fmt.Sprintf(": byte %d: ", e.Offset)
	if e.Field != "" {
		at += e.Field + ": "
	}
	return at + e.Problem
}

// EncodeError reports which field cannot be encoded and why: it is too long, or the version does not have it.
type EncodeError struct {
	Package string
	Record  string
	Version int16
	Field   string
	Problem string
}

func (e *EncodeError) Error() string {
	return fmt.Sprintf("%s: cannot write %s v%d: %s: %s", e.Package, e.Record, e.Version, e.Field, e.Problem)
}

// Prefix reads the first two bytes of a record: a key's record type or a value's version.
func Prefix(pkg, record string, b []byte) (int16, error) {
	if len(b) < 2 {
		return 0, &DecodeError{Package: pkg, Record: record, Field: "prefix", noVersion: true,
			Problem: fmt.Sprintf("needs 2 bytes, has %d", len(b))}
	}
	return int16(b[0])<<8 | int16(b[1]), nil
}
