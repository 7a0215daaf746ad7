package recordbatch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/kcoord/kcoord/storage"
)

// Offsets of the fields in a v2 batch.
const (
	atLength         = 8
	atLeaderEpoch    = 12
	atMagic          = 16
	atCRC            = 17
	atAttributes     = 21 // the checksum covers the bytes from here on
	atLastDelta      = 23
	atBaseTimestamp  = 27
	atMaxTimestamp   = 35
	atProducerID     = 43
	atProducerEpoch  = 51
	atBaseSequence   = 53
	atCount          = 57
	HeaderSize       = 61
	lengthCountsFrom = 12 // the batch length counts the bytes after the length field
)

// Bits of a batch's attributes.
const (
	CompressionMask = 0x07
	LogAppendTime   = 0x08
	Transactional   = 0x10
	Control         = 0x20
	DeleteHorizon   = 0x40 // BaseTimestamp is the time after which tombstones may be deleted (KIP-534)
)

// ErrCompressed is returned for a valid batch whose compression is not supported, or whose records must be decompressed
// first.
var ErrCompressed = errors.New("recordbatch: compressed batch")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Header holds the header of a batch, except for the length and the checksum.
type Header struct {
	BaseOffset      int64
	LeaderEpoch     int32
	Attributes      int16
	LastOffsetDelta int32 // stays the same when the cleaner removes the last record
	BaseTimestamp   int64
	MaxTimestamp    int64
	ProducerID      int64
	ProducerEpoch   int16
	BaseSequence    int32
	Count           int32
}

// NextOffset returns the offset after the batch. The result stays the same if the batch's last record has been removed.
func (h *Header) NextOffset() int64 { return h.BaseOffset + int64(h.LastOffsetDelta) + 1 }

// Batch is a batch with a valid length and checksum.
type Batch struct {
	Header
	data []byte
	pos  int64
}

// Bytes returns the batch as stored.
func (b *Batch) Bytes() []byte { return b.data }

// Plain reports whether the batch belongs to no transaction.
func (h *Header) Plain() bool { return h.Attributes&(Transactional|Control) == 0 }

// Txn returns the transaction of a record in the batch, and the role of the record in it.
func (b *Batch) Txn(r *Record) (storage.Txn, error) {
	if b.Plain() {
		return storage.Txn{}, nil
	}
	t := storage.Txn{Producer: b.ProducerID, Epoch: b.ProducerEpoch, Kind: storage.Pending}
	if b.Attributes&Control == 0 {
		return t, nil
	}
	var err error
	if t.Kind, err = storage.ControlKind(r.Key); err != nil {
		return t, fmt.Errorf("record batch at position %d: offset %d: %w", b.pos, r.Offset, err)
	}
	return t, nil
}

// Parse decodes the batch at the start of data. It ignores the bytes after the batch; the next batch begins at
// len(b.Bytes()). The errors contain pos, which is the position of data in its file.
//
// If data ends within the batch, the error also wraps io.ErrUnexpectedEOF, because a log may end like this after a
// crash.
func Parse(data []byte, pos int64) (Batch, error) {
	if len(data) < HeaderSize {
		return Batch{}, truncated(pos, len(data), HeaderSize)
	}
	if m := data[atMagic]; m != 2 {
		return Batch{}, corrupt(pos, "magic is %d, not 2", m)
	}
	length := int64(int32(binary.BigEndian.Uint32(data[atLength:])))
	size := length + lengthCountsFrom
	if size < HeaderSize {
		return Batch{}, corrupt(pos, "length %d is shorter than a header", length)
	}
	if size > int64(len(data)) {
		return Batch{}, truncated(pos, len(data), size)
	}
	data = data[:size:size]
	stored, actual := binary.BigEndian.Uint32(data[atCRC:]), crc32.Checksum(data[atAttributes:], castagnoli)
	if stored != actual {
		return Batch{}, corrupt(pos, "checksum is %08x, but %08x is stored", actual, stored)
	}
	b := Batch{Header: readHeader(data), data: data, pos: pos}
	// An empty batch may have the last offset delta -1.
	if b.Count < 0 || b.BaseOffset < 0 || b.NextOffset() < b.BaseOffset {
		return Batch{}, corrupt(pos, "base offset %d, last offset delta %d, %d records", b.BaseOffset, b.LastOffsetDelta, b.Count)
	}
	return b, nil
}

// ReadHeader reads the header of the batch at the start of data. It does not look at the records, so it checks neither
// the checksum nor whether the batch is complete. The result ok is false if data has no v2 header.
func ReadHeader(data []byte) (h Header, ok bool) {
	if len(data) < HeaderSize || data[atMagic] != 2 {
		return Header{}, false
	}
	return readHeader(data), true
}

// HasSecond reports whether data contains a complete batch after the first one. The batches may have any message
// format.
func HasSecond(data []byte) bool {
	first, ok := completeSize(data)
	if !ok {
		return false
	}
	_, ok = completeSize(data[first:])
	return ok
}

// completeSize returns the size of the batch at the start of data. The result ok is false if the batch is not complete.
func completeSize(data []byte) (size int, ok bool) {
	if len(data) <= atMagic {
		return 0, false
	}
	n := int64(int32(binary.BigEndian.Uint32(data[atLength:]))) + lengthCountsFrom
	return int(n), n > atMagic && n <= int64(len(data))
}

func readHeader(data []byte) Header {
	be := binary.BigEndian
	return Header{
		BaseOffset:      int64(be.Uint64(data)),
		LeaderEpoch:     int32(be.Uint32(data[atLeaderEpoch:])),
		Attributes:      int16(be.Uint16(data[atAttributes:])),
		LastOffsetDelta: int32(be.Uint32(data[atLastDelta:])),
		BaseTimestamp:   int64(be.Uint64(data[atBaseTimestamp:])),
		MaxTimestamp:    int64(be.Uint64(data[atMaxTimestamp:])),
		ProducerID:      int64(be.Uint64(data[atProducerID:])),
		ProducerEpoch:   int16(be.Uint16(data[atProducerEpoch:])),
		BaseSequence:    int32(be.Uint32(data[atBaseSequence:])),
		Count:           int32(be.Uint32(data[atCount:])),
	}
}

// finish writes the header of a batch whose records are already in data.
func finish(data []byte, h *Header) {
	be := binary.BigEndian
	be.PutUint64(data, uint64(h.BaseOffset))
	be.PutUint32(data[atLength:], uint32(len(data)-lengthCountsFrom))
	be.PutUint32(data[atLeaderEpoch:], uint32(h.LeaderEpoch))
	data[atMagic] = 2
	be.PutUint16(data[atAttributes:], uint16(h.Attributes))
	be.PutUint32(data[atLastDelta:], uint32(h.LastOffsetDelta))
	be.PutUint64(data[atBaseTimestamp:], uint64(h.BaseTimestamp))
	be.PutUint64(data[atMaxTimestamp:], uint64(h.MaxTimestamp))
	be.PutUint64(data[atProducerID:], uint64(h.ProducerID))
	be.PutUint16(data[atProducerEpoch:], uint16(h.ProducerEpoch))
	be.PutUint32(data[atBaseSequence:], uint32(h.BaseSequence))
	be.PutUint32(data[atCount:], uint32(h.Count))
	be.PutUint32(data[atCRC:], crc32.Checksum(data[atAttributes:], castagnoli))
}

func corrupt(pos int64, format string, args ...any) error {
	return fmt.Errorf("%w: record batch at position %d: %s", storage.ErrCorrupt, pos, fmt.Sprintf(format, args...))
}

func truncated(pos int64, have int, want int64) error {
	return fmt.Errorf("%w: record batch at position %d: only %d of %d bytes: %w", storage.ErrCorrupt, pos, have, want, io.ErrUnexpectedEOF)
}
