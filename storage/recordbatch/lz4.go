package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"

	"github.com/pierrec/lz4/v4"
)

// This file reads and writes lz4 frames itself, and uses the library only for the blocks. The library does not support the header
// checksum of magic 0, and its reader allocates any block size that a frame asks for.

var lz4Magic = []byte{0x04, 0x22, 0x4d, 0x18}

const (
	// Flags of a frame.
	lz4Basic           = 0x60 // version 1 with independent blocks; old Java clients refuse all other flags
	lz4BlockChecksum   = 0x10
	lz4ContentSize     = 0x08
	lz4ContentChecksum = 0x04

	lz4Blocks64K = 0x40    // in the byte after the flags
	lz4Stored    = 1 << 31 // in the length of a block that is not compressed
	maxLZ4Ratio  = 255
)

// parseLZ4Header returns a frame's flags, the maximum size of its blocks, and the bytes after its header.
func parseLZ4Header(data []byte, magic int8) (flags byte, maxBlock int, rest []byte, err error) {
	end := len(lz4Magic) + 2
	if len(data) < end || !bytes.HasPrefix(data, lz4Magic) {
		return 0, 0, nil, errors.New("the frame's header is missing")
	}
	flags, blocks := data[end-2], data[end-1]
	if flags&lz4ContentSize != 0 {
		end += 8
	}
	switch {
	case flags&^(lz4BlockChecksum|lz4ContentSize|lz4ContentChecksum) != lz4Basic || blocks&^0x30 != lz4Blocks64K:
		return 0, 0, nil, fmt.Errorf("unsupported frame descriptor %02x%02x", flags, blocks)
	case len(data) <= end:
		return 0, 0, nil, io.ErrUnexpectedEOF
	case magic > 0 && data[end] != lz4HeaderChecksum(data[:end], magic): // Kafka accepts any checksum in magic 0
		return 0, 0, nil, errors.New("the frame's header has a wrong checksum")
	}
	return flags, 256 << (2 * (blocks >> 4)), data[end+1:], nil
}

// decodeLZ4 decompresses a frame into c.plain. It skips the checksums of blocks and content, because the batch has its
// own checksum.
func (c *codecs) decodeLZ4(data []byte, magic int8, limit int) error {
	flags, maxBlock, data, err := parseLZ4Header(data, magic)
	if err != nil {
		return err
	}
	for len(data) >= 4 {
		length := binary.LittleEndian.Uint32(data)
		size := int(length &^ lz4Stored)
		data = data[4:]
		switch {
		case size == 0:
			return nil
		case size > min(maxBlock, len(data)):
			return fmt.Errorf("a block has %d bytes, but at most %d are possible", size, min(maxBlock, len(data)))
		case length&lz4Stored == 0:
			if err := c.decodeLZ4Block(data[:size], maxBlock, limit); err != nil {
				return err
			}
		case size > limit-len(c.plain):
			return ErrTooLarge
		default:
			c.reserve(size, limit)
			c.plain = append(c.plain, data[:size]...)
		}
		if err := c.endPiece(); err != nil {
			return err
		}
		data = data[size:]
		if flags&lz4BlockChecksum != 0 {
			data = data[min(4, len(data)):]
		}
	}
	return io.ErrUnexpectedEOF
}

func (c *codecs) decodeLZ4Block(block []byte, maxBlock, limit int) error {
	possible, allowed := min(maxBlock, maxLZ4Ratio*len(block)), limit-len(c.plain)
	if allowed == 0 {
		return ErrTooLarge
	}
	n, err := lz4.UncompressBlock(block, c.reserve(min(possible, allowed), limit))
	if err != nil && allowed < possible {
		return ErrTooLarge // the buffer may be too short: the library's error does not distinguish that from a damaged block
	}
	c.plain = c.plain[:len(c.plain)+n]
	return err
}

func (c *codecs) appendLZ4(dst, plain []byte, magic int8) []byte {
	if c.lz4 == nil {
		c.lz4 = new(lz4.Compressor)
	}
	le, start := binary.LittleEndian, len(dst)
	dst = append(append(dst, lz4Magic...), lz4Basic, lz4Blocks64K)
	dst = append(dst, lz4HeaderChecksum(dst[start:], magic))
	for chunk := range slices.Chunk(plain, 64<<10) {
		dst = slices.Grow(dst, 4+lz4.CompressBlockBound(len(chunk)))
		at := len(dst) + 4
		if n, err := c.lz4.CompressBlock(chunk, dst[at:cap(dst)]); err == nil && n > 0 && n < len(chunk) {
			dst = le.AppendUint32(dst, uint32(n))[:at+n]
		} else {
			dst = append(le.AppendUint32(dst, uint32(len(chunk))|lz4Stored), chunk...)
		}
	}
	return le.AppendUint32(dst, 0)
}

// lz4HeaderChecksum returns the second byte of the header's xxHash32. In magic 0, Kafka wrongly includes the frame's
// magic number (KIP-57). Headers are shorter than 16 bytes, so the hash needs only its final steps.
func lz4HeaderChecksum(header []byte, magic int8) byte {
	const prime1, prime2, prime3, prime4, prime5 = 0x9e3779b1, 0x85ebca77, 0xc2b2ae3d, 0x27d4eb2f, 0x165667b1
	if magic > 0 {
		header = header[len(lz4Magic):]
	}
	sum := prime5 + uint32(len(header))
	for len(header) > 0 {
		if len(header) >= 4 {
			sum += prime3 * binary.LittleEndian.Uint32(header)
			sum, header = prime4*bits.RotateLeft32(sum, 17), header[4:]
		} else {
			sum += prime5 * uint32(header[0])
			sum, header = prime1*bits.RotateLeft32(sum, 11), header[1:]
		}
	}
	sum ^= sum >> 15
	sum *= prime2
	sum ^= sum >> 13
	sum *= prime3
	sum ^= sum >> 16
	return byte(sum >> 8)
}
