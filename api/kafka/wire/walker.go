package wire

import (
	"encoding/binary"
	"io"
)

// Walker follows the fields of a response while it streams past. Bytes that it has walked over stay in the buffer of In
// until they are flushed to Out. So a response of any size needs only a few pages of memory.
//
// After an error, all methods return zeros. Check Err before using results.
type Walker struct {
	In        *Reader
	Out       io.Writer // nil: nothing is flushed
	Lead      []byte    // written before the first flushed byte
	Left      int       // bytes of the response that are not flushed
	Pos       int       // how many of the Left bytes were walked over
	Err       error
	ChunkSize int // Skip flushes once this many walked bytes have accumulated
}

// next walks over n bytes and returns them. They are valid until the next call.
func (w *Walker) next(n int) []byte {
	if w.Err == nil && n > w.Left-w.Pos {
		w.Err = ErrMismatch
	}
	if w.Err == nil {
		var b []byte
		if b, w.Err = w.In.Peek(w.Pos + n); w.Err == nil {
			w.Pos += n
			return b[w.Pos-n:]
		}
	}
	return make([]byte, min(n, 16))
}

// Walked returns the bytes that were walked over and not flushed.
func (w *Walker) Walked() []byte { return w.In.buf[w.In.start : w.In.start+w.Pos] }

// Skip walks over n bytes. It may flush them directly, without buffering them.
func (w *Walker) Skip(n int) {
	if w.Err == nil && (n < 0 || n > w.Left-w.Pos) {
		w.Err = ErrMismatch
	}
	if w.Out != nil && w.Pos >= w.ChunkSize && w.Err == nil {
		w.Flush(w.Pos)
	}
	if w.Err != nil {
		return
	}
	buffered := w.In.end - w.In.start - w.Pos
	if w.Out == nil || n <= buffered || w.Pos+n <= w.ChunkSize {
		w.next(n)
		return
	}
	w.Flush(w.Pos + n)
}

// Flush writes the next n bytes of the response to Out, whether they were walked over or not.
func (w *Walker) Flush(n int) {
	w.Err = w.In.StreamTo(w.Out, w.Lead, n)
	w.Lead = nil
	if w.Err == nil {
		w.Left -= n
		w.Pos = max(0, w.Pos-n)
	}
}

// Int16 reads a number of 2 bytes.
func (w *Walker) Int16() int16 { return int16(binary.BigEndian.Uint16(w.next(2))) }

// Int32 reads a number of 4 bytes.
func (w *Walker) Int32() int32 { return int32(binary.BigEndian.Uint32(w.next(4))) }

// Uvarint reads a number of variable length.
func (w *Walker) Uvarint() int {
	var v uint64
	for i := 0; i < 5 && w.Err == nil; i++ {
		b := w.next(1)[0]
		v |= uint64(b&0x7f) << (7 * i)
		if b < 0x80 {
			if v > 1<<31-1 {
				break
			}
			return int(v)
		}
	}
	if w.Err == nil {
		w.Err = ErrMismatch
	}
	return 0
}

// length reads the length of a string or an array. -1 stands for null.
func (w *Walker) length(flexible, isString bool) int {
	switch {
	case flexible:
		return w.Uvarint() - 1
	case isString:
		return int(w.Int16())
	}
	return int(w.Int32())
}

// SkipString walks over a string. In a flexible version it can also walk over bytes, which are encoded like strings.
func (w *Walker) SkipString(flexible bool) { w.Skip(max(w.length(flexible, true), 0)) }

// Array calls element for each element of an array.
func (w *Walker) Array(flexible bool, element func()) {
	for n := w.length(flexible, false); n > 0 && w.Err == nil; n-- {
		element()
	}
}

// SkipTags walks over tagged fields.
func (w *Walker) SkipTags() {
	for n := w.Uvarint(); n > 0 && w.Err == nil; n-- {
		w.Uvarint()
		w.Skip(w.Uvarint())
	}
}
