package recordbatch

import (
	"fmt"
	"slices"
	"sync"
)

// maxPooled is the most buffer memory that a converter may keep between calls, in bytes.
const maxPooled = 8 << 20

// converter holds the reusable memory of a conversion.
type converter struct {
	in         reader
	codecs     codecs
	pending    []byte // converted records that are not compressed yet
	compressed []byte // the value of a wrapper
}

var converters = sync.Pool{New: func() any { return new(converter) }}

// reset starts to read data.
func (c *converter) reset(data []byte, maxPlain int) {
	c.in = reader{data: data, maxPlain: max(maxPlain, 0), codecs: &c.codecs}
	c.pending = c.pending[:0]
}

func (c *converter) release() {
	if cap(c.codecs.plain)+cap(c.pending)+cap(c.compressed) <= maxPooled {
		c.in = reader{}
		converters.Put(c)
	}
}

// UpConvert appends one v2 batch with one partition's messages from a Produce request of version 0 to 2. The
// batch has consecutive offsets from 0, the codec of the set, and no producer. A compressed set may expand to at most
// maxPlain bytes. UpConvert is safe for concurrent use.
//
// Like Kafka 3.9.1, it ignores a truncated last message and accepts a v2 batch. If set has no whole message, it appends
// nothing and returns no error. After an error it returns dst unchanged.
func UpConvert(dst, set []byte, maxPlain int) ([]byte, error) {
	c := converters.Get().(*converter)
	defer c.release()
	return c.up(dst, set, maxPlain)
}

func (c *converter) up(dst, set []byte, maxPlain int) ([]byte, error) {
	c.reset(set, maxPlain)
	in := &c.in
	if !in.next() {
		return dst, in.err
	}
	magic, codec := in.magic, in.codec()
	h := Header{Attributes: codec, MaxTimestamp: noTimestamp, LeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1}
	out := slices.Grow(dst, HeaderSize+len(set))[:len(dst)+HeaderSize]
	switch {
	case magic == 2:
		out = copyRecords(out, &h, in)
	case codec == codecNone:
		out = upConvertRecords(out, &h, in)
	default:
		c.pending = upConvertRecords(c.pending, &h, in)
		if in.err == nil {
			out = c.codecs.compress(out, c.pending, codec, 2)
		}
	}
	for in.next() {
		switch {
		case in.magic != magic:
			in.fail(fmt.Errorf("%w: magic %d follows magic %d", ErrInvalid, in.magic, magic))
		case magic == 2 || codec != codecNone || in.codec() != codecNone:
			in.fail(fmt.Errorf("%w: a compressed message or v2 batch must be alone in its set", ErrInvalid))
		default:
			out = upConvertRecords(out, &h, in)
		}
	}
	if in.err != nil {
		return dst, in.err
	}
	h.LastOffsetDelta = h.Count - 1
	finish(out[len(dst):], &h)
	return out, nil
}

// upConvertRecords appends the messages of the current batch as v2 records, and adds them to h.
func upConvertRecords(dst []byte, h *Header, in *reader) []byte {
	for r := range in.records {
		if r.Timestamp < noTimestamp {
			in.fail(fmt.Errorf("%w: timestamp %d is negative", ErrInvalid, r.Timestamp))
			break
		}
		if h.Count == 0 {
			h.BaseTimestamp = r.Timestamp
			if in.codec() != codecNone {
				dst = slices.Grow(dst, len(in.codecs.plain)) // a record is always smaller than its message
			}
		}
		dst = appendRecord(dst, 0, r.Timestamp-h.BaseTimestamp, int64(h.Count), r.Key, r.Value, noHeaders)
		h.MaxTimestamp = max(h.MaxTimestamp, r.Timestamp)
		h.Count++
	}
	return dst
}

// copyRecords checks the records of the current v2 batch, appends them unchanged, and adds them to h.
func copyRecords(dst []byte, h *Header, in *reader) []byte {
	b := &in.batch
	switch {
	case !b.Plain():
		in.fail(fmt.Errorf("%w: transactions need Produce version 3 or later", ErrInvalid))
	case b.BaseOffset != 0 || b.Count == 0 || b.LastOffsetDelta != b.Count-1:
		in.fail(fmt.Errorf("%w: %d records have the offsets %d to %d", ErrInvalid, b.Count, b.BaseOffset, b.NextOffset()-1))
	default:
		h.Attributes |= b.Attributes & LogAppendTime
		h.Count, h.BaseTimestamp, h.MaxTimestamp = b.Count, b.BaseTimestamp, b.MaxTimestamp
		for r := range in.records {
			h.MaxTimestamp = max(h.MaxTimestamp, r.Timestamp)
		}
	}
	return append(dst, b.data[HeaderSize:]...)
}
