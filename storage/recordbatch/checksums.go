package recordbatch

import (
	"encoding/binary"
	"hash/crc32"
	"io"
)

// checkpointEvery is the distance in bytes between the prefix checksums that prefixSums keeps in memory. The checksums for
// CRC-32C and CRC-32 together take 0.2 % of the file's size.
const checkpointEvery = 4 << 10

// Checksums returns a function, isValid, that checks the checksum of a batch in a file, like HasValidChecksum. The batch's
// position must be at least the argument from. The argument head must contain at least the batch's first HeaderSize bytes, or the
// whole batch if it is shorter.
//
// All calls of isValid together read the file once for each checksum algorithm, and each call reads at most 8 KiB more. So a
// search for a valid batch can afford to try every position, even if the bytes there claim a huge length.
//
// REQUIRES: Peek has accepted the batch, and the batch ends within the file.
func Checksums(file io.ReaderAt, from int64) (isValid func(position int64, head []byte) (bool, error)) {
	batches, messages := newPrefixSums(file, from, crc32.Castagnoli), newPrefixSums(file, from, crc32.IEEE)
	return func(position int64, head []byte) (bool, error) {
		_, size, _ := Peek(head)
		sums, stored, start := messages, head[atMessageCRC:], position+atMagic
		if head[atMagic] == 2 {
			sums, stored, start = batches, head[atCRC:], position+atAttributes
		}
		want := binary.BigEndian.Uint32(stored)
		actual, err := sums.between(start, position+size)
		return err == nil && actual == want, err
	}
}

// prefixSums computes the CRC of any range of a file from the CRCs of two prefixes. One prefix ends where the range starts, and
// the other where the range ends. All prefixes begin at the position in the field from.
type prefixSums struct {
	file        io.ReaderAt
	from        int64
	polynomial  uint32
	table       *crc32.Table
	powers      [32]uint32 // powers[i] is x^(8·2^i) modulo the polynomial, which shifts a CRC by 2^i bytes
	checkpoints []uint32   // checkpoints[i] is the CRC of the first i blocks of checkpointEvery bytes
	buffer      []byte
}

func newPrefixSums(file io.ReaderAt, from int64, polynomial uint32) *prefixSums {
	p := &prefixSums{
		file: file, from: from, polynomial: polynomial, table: crc32.MakeTable(polynomial),
		checkpoints: []uint32{0}, buffer: make([]byte, 64*checkpointEvery),
	}
	p.powers[0] = 1 << (31 - 8)
	for i := 1; i < len(p.powers); i++ {
		p.powers[i] = p.multiply(p.powers[i-1], p.powers[i-1])
	}
	return p
}

// between returns the CRC of the file's bytes from start to end. It relies on the linearity of a CRC: sum(a+b) = sum(a)·x^bits(b)
// + sum(b), modulo the polynomial.
func (p *prefixSums) between(start, end int64) (uint32, error) {
	before, err := p.upTo(start)
	if err != nil {
		return 0, err
	}
	for i, n := 0, end-start; n > 0; i, n = i+1, n>>1 {
		if n&1 != 0 {
			before = p.multiply(before, p.powers[i])
		}
	}
	all, err := p.upTo(end)
	return all ^ before, err
}

func (p *prefixSums) upTo(end int64) (uint32, error) {
	blocks := (end - p.from) / checkpointEvery
	for known := int64(len(p.checkpoints) - 1); known < blocks; known = int64(len(p.checkpoints) - 1) {
		data := p.buffer[:min(int64(len(p.buffer)), (blocks-known)*checkpointEvery)]
		if n, err := p.file.ReadAt(data, p.from+known*checkpointEvery); n < len(data) {
			return 0, err
		}
		for ; len(data) > 0; data = data[checkpointEvery:] {
			p.checkpoints = append(p.checkpoints, crc32.Update(p.checkpoints[len(p.checkpoints)-1], p.table, data[:checkpointEvery]))
		}
	}
	rest := p.buffer[:(end-p.from)%checkpointEvery]
	if n, err := p.file.ReadAt(rest, end-int64(len(rest))); n < len(rest) {
		return 0, err
	}
	return crc32.Update(p.checkpoints[blocks], p.table, rest), nil
}

// multiply multiplies modulo the polynomial. As in package crc32, the highest bit is the coefficient of x⁰.
func (p *prefixSums) multiply(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b & -(a >> 31)
		b = b>>1 ^ p.polynomial&-(b&1)
	}
	return product
}
