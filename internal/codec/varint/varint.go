// Package varint reads kcoord's private records, which consist of signed varints and length-prefixed bytes.
package varint

import "encoding/binary"

// AppendSized appends the length of s, and then s.
func AppendSized[S string | []byte](b []byte, s S) []byte {
	return append(binary.AppendVarint(b, int64(len(s))), s...)
}

// Reader consumes a record. Once it has found damage, it returns only zero values, so one check at the end is enough.
type Reader struct {
	Rest      []byte // the unread bytes; empty if IsDamaged is set
	IsDamaged bool
}

// Fail marks the record as damaged.
func (r *Reader) Fail() { r.Rest, r.IsDamaged = nil, true }

// Int reads a number.
func (r *Reader) Int() int64 {
	n, size := binary.Varint(r.Rest)
	if size <= 0 {
		r.Fail()
		return 0
	}
	r.Rest = r.Rest[size:]
	return n
}

// Count reads the number of the items that follow. Each takes at least one byte, so damage cannot cause a huge allocation.
func (r *Reader) Count() int {
	n := r.Int()
	if n < 0 || n > int64(len(r.Rest)) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Bytes reads n bytes. They share the record's memory.
func (r *Reader) Bytes(n int) (b []byte) {
	if n > len(r.Rest) {
		r.Fail()
		return nil
	}
	b, r.Rest = r.Rest[:n:n], r.Rest[n:]
	return b
}

// Sized reads the bytes that AppendSized has written. They share the record's memory.
func (r *Reader) Sized() []byte { return r.Bytes(r.Count()) }
