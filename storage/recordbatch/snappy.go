package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"
)

// Snappy is the codec with which kcoord compresses a stored batch, if that makes the batch smaller. Records repeat the same group
// and topic names, so compressing them is cheaper than writing them uncompressed. Kafka uses the framing of snappy-java: a
// header, then blocks with their lengths.
const Snappy = 2

var snappyHeader = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1}

const (
	compressFrom = 512 // batches with fewer bytes after the header are not compressed
	// maxSnappyRatio is the highest compression ratio of a block: three bytes can stand for a copy of 64 bytes.
	maxSnappyRatio = 22
)

// Compress appends to dst a batch that Finish or Filter has built. It compresses the records if that saves space.
func Compress(dst, batch []byte) []byte {
	if out, saved := compress(dst, batch, readHeader(batch)); saved {
		return out
	}
	return append(dst, batch...)
}

// Compress completes the batch and appends it to dst like the function Compress. The builder can still be used; calling
// Finish before Compress is not necessary.
//
// REQUIRES: at least one record.
func (b *Builder) Compress(dst []byte) []byte {
	if b.h.Count > 0 {
		if out, saved := compress(dst, b.buf, b.h); saved {
			return out
		}
	}
	return append(dst, b.Finish()...)
}

// compress appends a batch with header h and compressed records to dst, if compression saves space. The records come from the
// argument batch, whose own header is ignored.
func compress(dst, batch []byte, h Header) (out []byte, saved bool) {
	plain := batch[HeaderSize:]
	if len(plain) < compressFrom {
		return dst, false
	}
	start := len(dst)
	at := start + HeaderSize + len(snappyHeader) + 4
	if need := at + s2.MaxEncodedLen(len(plain)); cap(dst) < need {
		dst = append(make([]byte, 0, need), dst...)
	}
	block := s2.EncodeSnappy(dst[at:cap(dst)], plain)
	if len(block)+len(snappyHeader)+4 >= len(plain) {
		return dst[:start], false
	}
	dst = append(dst[:start], batch[:HeaderSize]...)
	dst = append(dst, snappyHeader...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(block)))
	dst = dst[:at+len(block)]
	h.Attributes |= Snappy
	finish(dst[start:], &h)
	return dst, true
}

// Compressed reports whether the records are compressed. Call AppendUncompressed before Iter in that case.
func (b *Batch) Compressed() bool { return b.Attributes&CompressionMask != 0 }

// UncompressedSize returns the size that the batch has without compression, or ErrCompressed for an unknown codec.
func (b *Batch) UncompressedSize() (int, error) {
	if !b.Compressed() {
		return len(b.data), nil
	}
	size := HeaderSize
	err := b.blocks(func(_ []byte, plain int) error {
		size += plain
		return nil
	})
	return size, err
}

// AppendUncompressed appends an uncompressed copy of the batch to dst. It returns the copy and the extended dst. It does not
// update the checksum, because this form of the batch is never stored.
func (b *Batch) AppendUncompressed(dst []byte) (Batch, []byte, error) {
	start := len(dst)
	plain := *b
	if !b.Compressed() {
		dst = append(dst, b.data...)
		plain.data = dst[start:len(dst):len(dst)]
		return plain, dst, nil
	}
	size, err := b.UncompressedSize()
	if err != nil {
		return plain, dst, err
	}
	if cap(dst)-start < size {
		dst = append(make([]byte, 0, start+size), dst...)
	}
	dst = append(dst, b.data[:HeaderSize]...)
	err = b.blocks(func(block []byte, size int) error {
		at := len(dst)
		dst = dst[:at+size]
		_, err := s2.Decode(dst[at:], block)
		return err
	})
	if err != nil {
		return plain, dst[:start], err
	}
	plain.Attributes &^= CompressionMask
	binary.BigEndian.PutUint16(dst[start+atAttributes:], uint16(plain.Attributes))
	binary.BigEndian.PutUint32(dst[start+atLength:], uint32(size-lengthCountsFrom))
	plain.data = dst[start:len(dst):len(dst)]
	return plain, dst, nil
}

// blocks calls the function visit for each compressed block. The argument plain is the uncompressed size of the block.
func (b *Batch) blocks(visit func(block []byte, plain int) error) error {
	if b.Attributes&CompressionMask != Snappy {
		return ErrCompressed
	}
	if err := snappyBlocks(b.data[HeaderSize:], visit); err != nil {
		return corrupt(b.pos, "snappy: %v", err)
	}
	return nil
}

// snappyBlocks calls visit for each Snappy block in data. The data either has snappy-java's framing, or is a single block.
func snappyBlocks(data []byte, visit func(block []byte, plain int) error) error {
	if !hasSnappyHeader(data) {
		return visitSnappyBlock(data, visit)
	}
	for len(data) > 0 {
		if hasSnappyHeader(data) { // snappy-java also reads concatenated streams
			data = data[len(snappyHeader):]
			continue
		}
		if len(data) < 4 {
			return errors.New("a block's length is truncated")
		}
		size := binary.BigEndian.Uint32(data)
		data = data[4:]
		if uint64(size) > uint64(len(data)) {
			return fmt.Errorf("a block has %d bytes, but only %d are left", size, len(data))
		}
		if err := visitSnappyBlock(data[:size], visit); err != nil {
			return err
		}
		data = data[size:]
	}
	return nil
}

// hasSnappyHeader reports whether data begins with snappy-java's header. It ignores the two version numbers, because clients
// disagree about their byte order.
func hasSnappyHeader(data []byte) bool {
	return len(data) >= len(snappyHeader) && bytes.HasPrefix(data, snappyHeader[:8])
}

func visitSnappyBlock(block []byte, visit func(block []byte, plain int) error) error {
	plain, err := s2.DecodedLen(block)
	if err != nil {
		return err
	}
	if plain > maxSnappyRatio*len(block)+64 {
		return fmt.Errorf("a block of %d bytes cannot expand to %d", len(block), plain)
	}
	return visit(block, plain)
}

// decodeSnappy decompresses data into c.plain.
func (c *codecs) decodeSnappy(data []byte, limit int) error {
	return snappyBlocks(data, func(block []byte, size int) error {
		if size > limit-len(c.plain) {
			return ErrTooLarge
		}
		if _, err := s2.Decode(c.reserve(size, limit), block); err != nil {
			return err
		}
		c.plain = c.plain[:len(c.plain)+size]
		return c.endPiece()
	})
}

// appendSnappy compresses plain with the framing and the block size of Kafka's own clients.
func appendSnappy(dst, plain []byte) []byte {
	dst = append(dst, snappyHeader...)
	for chunk := range slices.Chunk(plain, 32<<10) {
		dst = slices.Grow(dst, 4+s2.MaxEncodedLen(len(chunk)))
		at := len(dst) + 4
		size := len(s2.EncodeSnappy(dst[at:cap(dst)], chunk))
		dst = binary.BigEndian.AppendUint32(dst, uint32(size))[:at+size]
	}
	return dst
}
