package recordbatch

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
)

// The layout of a message of magic 0 or 1. Its offset, length and magic are at the same positions as in a v2 batch.
const (
	atMessageCRC        = 12 // the checksum covers the bytes from the magic on
	atMessageAttributes = 17
	minMessageSize      = 26 // magic 1 adds 8 bytes for the timestamp

	noTimestamp = -1
)

// message is a message of magic 0 or 1.
type message struct {
	offset     int64
	timestamp  int64
	magic      int8
	attributes int16 // only CompressionMask and LogAppendTime
	key, value []byte
}

// entrySize returns the size of the message or v2 batch at the start of data, or 0 if data ends within it.
func entrySize(data []byte) (int, error) {
	if len(data) < lengthCountsFrom {
		return 0, nil
	}
	size := int64(binary.BigEndian.Uint32(data[atLength:])) + lengthCountsFrom
	switch {
	case size < minMessageSize || size > math.MaxInt32:
		return 0, fmt.Errorf("%w: impossible size %d", ErrCorrupt, size)
	case len(data) > atMagic && data[atMagic] > 2:
		return 0, fmt.Errorf("%w: unknown magic %d", ErrCorrupt, data[atMagic])
	case size > int64(len(data)):
		return 0, nil
	}
	return int(size), nil
}

// parse decodes a message and verifies its checksum.
//
// REQUIRES: data has the size that entrySize returned, and magic 0 or 1.
func (m *message) parse(data []byte) error {
	be := binary.BigEndian
	if stored, actual := be.Uint32(data[atMessageCRC:]), crc32.ChecksumIEEE(data[atMagic:]); stored != actual {
		return fmt.Errorf("%w: checksum is %08x, but %08x is stored", ErrCorrupt, actual, stored)
	}
	m.offset, m.magic, m.timestamp = int64(be.Uint64(data)), int8(data[atMagic]), noTimestamp
	m.attributes = int16(data[atMessageAttributes] & CompressionMask)
	rest := data[atMessageAttributes+1:]
	if m.magic == 1 {
		m.attributes |= int16(data[atMessageAttributes] & LogAppendTime)
		m.timestamp, rest = int64(be.Uint64(rest)), rest[8:]
	}
	var ok bool
	if m.key, rest, ok = messageField(rest); ok {
		m.value, _, ok = messageField(rest)
	}
	if !ok {
		return fmt.Errorf("%w: the key or value is longer than the message", ErrCorrupt)
	}
	return nil
}

// messageField reads a key or value. A negative length means nil.
func messageField(p []byte) (s, rest []byte, ok bool) {
	if len(p) < 4 {
		return nil, nil, false
	}
	size, p := int(int32(binary.BigEndian.Uint32(p))), p[4:]
	if size < 0 || size > len(p) {
		return nil, p, size < 0
	}
	return p[:size:size], p[size:], true
}

func (m *message) size() int { return minMessageSize + 8*int(m.magic) + len(m.key) + len(m.value) }

func (m *message) appendTo(dst []byte) []byte {
	be, start := binary.BigEndian, len(dst)
	dst = be.AppendUint64(dst, uint64(m.offset))
	dst = be.AppendUint32(dst, uint32(m.size()-lengthCountsFrom))
	dst = append(dst, 0, 0, 0, 0, byte(m.magic), byte(m.attributes))
	if m.magic == 1 {
		dst = be.AppendUint64(dst, uint64(m.timestamp))
	}
	dst = appendMessageField(appendMessageField(dst, m.key), m.value)
	be.PutUint32(dst[start+atMessageCRC:], crc32.ChecksumIEEE(dst[start+atMagic:]))
	return dst
}

func appendMessageField(dst, s []byte) []byte {
	if s == nil {
		return binary.BigEndian.AppendUint32(dst, math.MaxUint32)
	}
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(s))), s...)
}

// shiftOffsets adds delta to the offset of each message in set. The checksums do not cover the offsets.
func shiftOffsets(set []byte, delta int64) {
	for size, ok := completeSize(set); ok; size, ok = completeSize(set) {
		binary.BigEndian.PutUint64(set, binary.BigEndian.Uint64(set)+uint64(delta))
		set = set[size:]
	}
}

// Cut returns as many complete messages from the start of set as fit into maxBytes. It also returns the size of the first
// message, or 0 if set has no complete message.
func Cut(set []byte, maxBytes int) (whole []byte, first int) {
	for end := 0; ; {
		size, ok := completeSize(set[end:])
		if ok && end == 0 {
			first = size
		}
		if !ok || end+size > maxBytes {
			return set[:end], first
		}
		end += size
	}
}
