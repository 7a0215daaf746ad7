package pebblecheck

import (
	"encoding/binary"
	"hash/crc32"
	"iter"
	"math/bits"
	"slices"
)

// A MANIFEST or a WAL consists of blocks. A record consists of chunks, and no chunk crosses the end of a block. Pebble's
// package record describes the format.
const blockSize = 32 << 10

// The positions of the fields in a chunk's header, which begins with the checksum.
const (
	lengthAt     = 4
	typeAt       = 6
	walNumberAt  = 7
	syncOffsetAt = 11
)

// The sizes of the three kinds of headers.
const (
	manifestHeader = 7
	plainWALHeader = 11 // only in the first WAL of a database
	syncWALHeader  = 19
)

var (
	headerSizes = [...]int{manifestHeader, plainWALHeader, syncWALHeader}
	castagnoli  = crc32.MakeTable(crc32.Castagnoli)
)

type chunk struct {
	at              int // the offset in the file
	header          int // the size of the header
	isFirst, isLast bool
	walNumber       uint32 // 0 in a MANIFEST
	syncOffset      uint64
	payload         []byte
}

func (c chunk) size() int { return c.header + len(c.payload) }

// parseChunk returns the chunk at the start of b, if it is valid.
func parseChunk(b []byte) (c chunk, ok bool) {
	if len(b) < manifestHeader || b[typeAt] == 0 || int(b[typeAt]) > 4*len(headerSizes) {
		return c, false
	}
	const full, first, last = 0, 1, 3 // a chunk's position in its record; each kind of header has four types, one per position
	kind, position := (b[typeAt]-1)/4, (b[typeAt]-1)%4
	c = chunk{header: headerSizes[kind], isFirst: position == full || position == first, isLast: position == full || position == last}
	end := c.header + int(binary.LittleEndian.Uint16(b[lengthAt:]))
	if end > len(b) || binary.LittleEndian.Uint32(b) != checksum(b[:end]) {
		return c, false
	}
	if c.header >= plainWALHeader {
		c.walNumber = binary.LittleEndian.Uint32(b[walNumberAt:])
	}
	if c.header == syncWALHeader {
		c.syncOffset = binary.LittleEndian.Uint64(b[syncOffsetAt:])
	}
	c.payload = b[c.header:end]
	return c, true
}

func checksum(chunk []byte) uint32 {
	return bits.RotateLeft32(crc32.Checksum(chunk[typeAt:], castagnoli), 17) + 0xa282ead8
}

// recordFile reads a MANIFEST or a WAL.
type recordFile struct {
	data      []byte
	walNumber uint32 // 0 for a MANIFEST

	end        int    // the offset up to which the method records has found valid chunks
	syncOffset uint64 // the sync offset in the last chunk before end
}

func (f *recordFile) restOfBlock(at int) []byte {
	return f.data[at:min(at-at%blockSize+blockSize, len(f.data))]
}

func (f *recordFile) chunkAt(at int) (chunk, bool) {
	c, ok := parseChunk(f.restOfBlock(at))
	c.at = at
	return c, ok && c.walNumber == f.walNumber
}

// records yields the records before the first bad chunk. A record's bytes are valid only until the next iteration.
func (f *recordFile) records() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var record []byte
		for wantsFirst := true; f.end < len(f.data); {
			if rest := f.restOfBlock(f.end); isPadding(rest) {
				f.end += len(rest)
				continue
			}
			c, ok := f.chunkAt(f.end)
			if !ok || c.isFirst != wantsFirst {
				return
			}
			if c.isFirst {
				record = record[:0]
			}
			record = append(record, c.payload...)
			f.end, f.syncOffset, wantsFirst = f.end+c.size(), c.syncOffset, c.isLast
			if c.isLast && !yield(record) {
				return
			}
		}
	}
}

// laterChunks yields the valid chunks that follow the first bad chunk. The method records has stopped at that chunk.
//
// The bad chunk's length may be wrong, so laterChunks tries every offset within one block size of it. Beyond that range, an
// invalid chunk makes laterChunks jump to the next block. That skips the old content of a recycled WAL quickly.
func (f *recordFile) laterChunks() iter.Seq[chunk] {
	return func(yield func(chunk) bool) {
		for at := f.end; at < len(f.data); {
			switch c, ok := f.chunkAt(at); {
			case ok:
				if !yield(c) {
					return
				}
				at += c.size()
			case at < f.end+blockSize:
				at++
			default:
				at += len(f.restOfBlock(at))
			}
		}
	}
}

// isPadding reports whether pebble skips the rest of a block.
func isPadding(rest []byte) bool {
	return len(rest) < manifestHeader || len(rest) < syncWALHeader && isZero(rest)
}

func isZero(b []byte) bool { return !slices.ContainsFunc(b, func(x byte) bool { return x != 0 }) }
