package recordbin

import (
	"encoding/binary"
	"fmt"
	"iter"
)

// UnknownTags holds the tagged fields whose tags are not in a struct's schema. They are kept so that they can be written back
// (KIP-915). The string contains each field's tag, size and content, with varints in their shortest form. The fields are in the
// order in which they were read. The type is a string for two reasons: it needs no more memory than the input did, and records
// that contain it can be compared with ==.
type UnknownTags string

// All iterates over the tags and their contents.
func (u UnknownTags) All() iter.Seq2[uint32, string] {
	return func(yield func(uint32, string) bool) {
		for u != "" {
			tag, content, rest := u.next()
			if !yield(tag, content) {
				return
			}
			u = rest
		}
	}
}

// Len returns the number of tagged fields.
func (u UnknownTags) Len() int {
	n := 0
	for u != "" {
		_, _, u = u.next()
		n++
	}
	return n
}

// next returns the first tagged field and the rest. A string that was not made by a Reader or by [UnknownTags.Append]
// may be malformed. If its last field is incomplete, next returns the incomplete content.
func (u UnknownTags) next() (tag uint32, content string, rest UnknownTags) {
	tag, n := uvarint(string(u))
	size, m := uvarint(string(u[n:]))
	body := u[n+m:]
	if uint64(size) > uint64(len(body)) {
		size = uint32(len(body))
	}
	return tag, string(body[:size]), body[size:]
}

// Append returns u with one more tagged field at its end.
func (u UnknownTags) Append(tag uint32, content []byte) UnknownTags {
	return UnknownTags(appendTag([]byte(u), tag, content))
}

func appendTag(dst []byte, tag uint32, content []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(tag))
	dst = binary.AppendUvarint(dst, uint64(len(content)))
	return append(dst, content...)
}

// uvarint returns the varint at the start of s, and its size in bytes. If s ends within the varint, the size is len(s).
func uvarint(s string) (uint32, int) {
	var n uint32
	for i := 0; i < len(s) && i < 5; i++ {
		n |= uint32(s[i]&0x7f) << (7 * i)
		if s[i] < 0x80 {
			return n, i + 1
		}
	}
	return n, min(len(s), 5)
}

// TagCount reads the number of tagged fields. Each takes at least two bytes.
func (r *Reader) TagCount() int {
	at := r.off
	n := r.Uvarint("tagged fields")
	if r.failed {
		return 0
	}
	if uint64(n) > uint64(r.left()/2) {
		r.failAt(at, "tagged fields", fmt.Sprintf("%d of them exceed the %d bytes left", n, r.left()))
		return 0
	}
	return int(n)
}

// Tag reads the number and the stated size of a tagged field.
func (r *Reader) Tag() (tag, size uint32) {
	return r.Uvarint("tag"), r.Uvarint("tag size")
}

// Offset returns the position of the next byte. Callers pass it to EndTag.
func (r *Reader) Offset() int { return r.off }

// EndTag must be called after reading a known tagged field that began at the position start. Only a strict reader checks the
// field's size, because Kafka decodes such a field by its type and ignores the size.
func (r *Reader) EndTag(field string, start int, size uint32) {
	if r.strict && !r.failed && uint64(r.off-start) != uint64(size) {
		r.fail(field, fmt.Sprintf("tagged field has size %d but its content takes %d bytes", size, r.off-start))
	}
}

// UnknownTag appends to u a tagged field that the schema does not know.
func (r *Reader) UnknownTag(u []byte, tag, size uint32) []byte {
	if r.failed {
		return u
	}
	if uint64(size) > uint64(r.left()) {
		r.fail("tagged field "+fmt.Sprint(tag), fmt.Sprintf("size %d exceeds the %d bytes left", size, r.left()))
		return u
	}
	return appendTag(u, tag, r.take("", int(size)))
}

// UnknownBelow writes the leading fields of u whose tags are lower than next, and returns the rest of u. Call it before writing
// the known tagged field that has the tag next, because Kafka expects ascending tags. It does not sort u, so unknown fields keep
// the order in which they were read.
func (w *Writer) UnknownBelow(u UnknownTags, next uint32) UnknownTags {
	for u != "" {
		tag, _, rest := u.next()
		if tag >= next {
			return u
		}
		w.Buf = append(w.Buf, u[:len(u)-len(rest)]...)
		u = rest
	}
	return u
}

// UnknownRest writes the unknown fields that are left after the last known tagged field.
func (w *Writer) UnknownRest(u UnknownTags) { w.Buf = append(w.Buf, u...) }

// BeginTag starts a known tagged field and returns the position that EndTag needs.
func (w *Writer) BeginTag(tag uint32) int {
	w.Uvarint(tag)
	return len(w.Buf)
}

// EndTag inserts the size before the content written since BeginTag. Moving the content by one to five bytes is cheaper
// than computing its size first.
func (w *Writer) EndTag(mark int) {
	size := len(w.Buf) - mark
	var head [binary.MaxVarintLen32]byte
	n := binary.PutUvarint(head[:], uint64(size))
	w.Buf = append(w.Buf, head[:n]...)
	copy(w.Buf[mark+n:], w.Buf[mark:mark+size])
	copy(w.Buf[mark:], head[:n])
}
