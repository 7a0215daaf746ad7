package wire

import (
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/kcoord/kcoord/internal/codec/recordbin"
)

// These are the limits of Kafka 4.4.0, which closes the connection after a request that exceeds them
// (MessageUtil.MAX_ARRAY_LENGTH and MAX_TAGGED_FIELD_COUNT).
const (
	MaxArrayLen     = 1_000_000
	maxTaggedFields = 10_000
)

// Decoder reads a request field by field, without allocations. It is for the frequent requests; DecodeRequest reads the
// others. After an error, Malformed is set and all methods return zeros.
//
// Requests have stricter limits than records, which recordbin.Reader reads.
type Decoder struct {
	Malformed bool
	endsEarly bool   // whether Malformed is set only because the body ends too early
	body      []byte // the part of the body that was not read yet
	flexible  bool
	elements  int // number of array elements read so far
}

// NewDecoder returns a decoder for a request's body. Flexible versions have compact lengths and tagged fields.
func NewDecoder(body []byte, flexible bool) Decoder { return Decoder{body: body, flexible: flexible} }

// fail records an error. It sets endsEarly only for the first error, because later ones may be consequences of it.
func (d *Decoder) fail(endsEarly bool) {
	if !d.Malformed {
		d.Malformed, d.endsEarly = true, endsEarly
	}
	d.body = nil
}

// Next returns the next n bytes of the body, without copying them.
func (d *Decoder) Next(n int) []byte {
	if n < 0 || n > len(d.body) {
		d.fail(n >= 0)
		return nil
	}
	b := d.body[:n]
	d.body = d.body[n:]
	return b
}

// Bool reads a boolean.
func (d *Decoder) Bool() bool {
	b := d.Next(1)
	return b != nil && b[0] != 0
}

// Int32 reads a number of 4 bytes.
func (d *Decoder) Int32() int32 {
	if b := d.Next(4); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

// Int64 reads a number of 8 bytes.
func (d *Decoder) Int64() int64 {
	if b := d.Next(8); b != nil {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

// uvarint reads a number of variable length. Numbers above MaxInt32 are malformed, as for kmsg. Kafka reads them as
// negative, but no client sends them.
func (d *Decoder) uvarint() int {
	v, n := binary.Uvarint(d.body)
	if n <= 0 || n > 5 || v > math.MaxInt32 {
		d.fail(n == 0)
		return 0
	}
	d.body = d.body[n:]
	return int(v)
}

// stringLen reads the length of a string. As in Kafka, any negative length stands for null.
func (d *Decoder) stringLen() int {
	if d.flexible {
		return d.uvarint() - 1
	}
	if b := d.Next(2); b != nil {
		return int(int16(binary.BigEndian.Uint16(b)))
	}
	return 0
}

// NullableString reads a string, or nil for null. Like DecodeRequest, it replaces invalid UTF-8.
func (d *Decoder) NullableString() []byte {
	n := d.stringLen()
	if d.Malformed || n < 0 {
		return nil
	}
	b := d.Next(n)
	if !utf8.Valid(b) {
		b = []byte(recordbin.JavaString(b))
	}
	if len(b) > MaxStringLen {
		d.Malformed, d.body, b = true, nil, nil
	}
	return b
}

// RequiredString reads a string that must not be null.
func (d *Decoder) RequiredString() []byte {
	b := d.NullableString()
	if b == nil {
		d.Malformed = true
	}
	return b
}

// ArrayLen reads the length of an array that must not be null. An element takes at least minSize bytes.
func (d *Decoder) ArrayLen(minSize int) int {
	n, null := d.NullableArrayLen(minSize)
	d.Malformed = d.Malformed || null
	return n
}

// NullableArrayLen reads the length of an array that may be null. An element takes at least minSize bytes.
func (d *Decoder) NullableArrayLen(minSize int) (n int, null bool) {
	n = d.arrayLen()
	switch {
	case d.Malformed:
		return 0, false
	case n < 0:
		return 0, true
	case n > len(d.body)/minSize || n > MaxArrayLen:
		d.Malformed = true
		return 0, false
	}
	d.elements += n
	return n, false
}

// arrayLen reads the length of an array or of bytes. A negative length stands for null.
func (d *Decoder) arrayLen() int {
	if d.flexible {
		return d.uvarint() - 1
	}
	return int(d.Int32())
}

func (d *Decoder) skipBytes(nullable bool) {
	if n := d.arrayLen(); n >= 0 || !nullable {
		d.Next(n)
	}
}

// SkipTags skips the tagged fields of a flexible version.
func (d *Decoder) SkipTags() {
	if !d.flexible {
		return
	}
	n := d.uvarint()
	if n > maxTaggedFields {
		d.Malformed = true
	}
	for ; n > 0 && !d.Malformed; n-- {
		d.uvarint()
		d.Next(d.uvarint())
	}
}
