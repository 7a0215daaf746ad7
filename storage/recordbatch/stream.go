package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// stream is like records, but decompresses only a piece at a time. Each record is valid until the next one.
func (r *reader) stream(yield func(Record) bool) {
	switch {
	case r.codec() == codecNone, r.magic == 2 && r.batch.Count == 0, r.magic < 2 && (r.codec() == codecZstd || r.message.value == nil):
		r.records(yield) // there is nothing to decompress
	case r.magic == 2:
		r.fail(r.streamBatch(yield))
	default:
		r.fail(r.streamWrapper(yield))
	}
}

func (r *reader) streamBatch(yield func(Record) bool) error {
	it := r.batch.Iter()
	data := it.rest
	it.err = nil
	err := r.codecs.expand(data, r.codec(), r.magic, r.maxPlain, func(plain []byte, isLast bool) ([]byte, bool) {
		for it.rest = plain; (isLast || hasRecord(it.rest)) && it.Next(); {
			if !yield(it.Record) {
				return nil, false
			}
		}
		return it.rest, it.err == nil
	})
	return errors.Join(err, it.err)
}

// hasRecord reports whether plain has enough bytes for Iter.Next to read or refuse the first record.
func hasRecord(plain []byte) bool {
	size, n := binary.Varint(plain)
	return n < 0 || n > 0 && size <= int64(len(plain)-n)
}

// streamWrapper yields the messages inside a compressed wrapper message. Their absolute offsets depend on the offset of the last
// message, so it decompresses them twice.
func (r *reader) streamWrapper(yield func(Record) bool) error {
	set := innerSet{wrapper: &r.message}
	var invalid error
	err := r.codecs.expand(r.message.value, r.codec(), r.magic, r.maxPlain, func(plain []byte, _ bool) (rest []byte, _ bool) {
		rest, invalid = set.check(plain)
		return rest, invalid == nil
	})
	if err = errors.Join(err, invalid); err != nil {
		return err
	}
	if err := set.findBase(); err != nil {
		return err
	}
	err = r.codecs.expand(r.message.value, r.codec(), r.magic, r.maxPlain, func(plain []byte, _ bool) (rest []byte, wantsMore bool) {
		rest, wantsMore, invalid = set.read(plain, yield)
		return rest, wantsMore
	})
	return errors.Join(err, invalid)
}

var errEnough = errors.New("the consumer wants no more bytes")

// expand decompresses at most limit bytes, and passes them to consume in pieces. consume returns the bytes that it has not used,
// and gets them again at the start of the next piece.
func (c *codecs) expand(data []byte, codec int16, magic int8, limit int, consume func(plain []byte, isLast bool) (rest []byte, wantsMore bool)) error {
	consumed := 0
	c.onPiece = func() error {
		if consumed+len(c.plain) > limit {
			return ErrTooLarge
		}
		rest, wantsMore := consume(c.plain, false)
		if !wantsMore {
			return errEnough
		}
		if n := len(c.plain) - len(rest); n > 0 {
			consumed, c.plain = consumed+n, append(c.plain[:0], rest...)
		}
		return nil
	}
	defer func() { c.onPiece = nil }()
	plain, err := c.decompress(data, codec, magic, limit)
	if err == nil {
		consume(plain, true)
	} else if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// endPiece must be called after each piece that a codec has appended to c.plain.
func (c *codecs) endPiece() error {
	if c.onPiece == nil {
		return nil
	}
	return c.onPiece()
}

// streamZstd decompresses data piece by piece. It needs as much memory as the frame's window, which is 128 MiB at Kafka's highest
// compression level.
func (c *codecs) streamZstd(data []byte, limit int) (err error) {
	if c.zstdStream == nil {
		c.zstdStream, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(256<<20))
		if err != nil {
			return err
		}
	}
	defer func() { _ = c.zstdStream.Reset(nil) }()
	for err = c.zstdStream.Reset(bytes.NewReader(data)); err == nil; {
		var n int
		n, err = c.zstdStream.Read(c.reserve(128<<10, limit+128<<10))
		c.plain = c.plain[:len(c.plain)+n]
		if err := c.endPiece(); err != nil {
			return err
		}
	}
	switch {
	case errors.Is(err, zstd.ErrDecoderSizeExceeded), errors.Is(err, zstd.ErrWindowSizeExceeded):
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	case errors.Is(err, io.EOF):
		return nil
	}
	return err
}
