package recordbatch

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
)

// Scanned is a batch with its decompressed records. In the old formats, it is a message or a wrapper of messages.
type Scanned struct {
	Batch            // zero in the old formats
	Records []Record // nil if the Scanner is streaming
	Next    int64    // the offset after the batch

	stored  []byte
	held    []Record
	isLarge bool   // true if the records are too large or too many to keep, so All decodes them again
	in      reader // positioned at the batch; set only if isLarge is true
}

// All iterates over the records. Each record is valid only until All yields the next one. Iterations must not be nested.
func (s *Scanned) All(yield func(*Record) bool) {
	if s.isLarge {
		var current Record
		for current = range s.in.stream { // cannot fail, because Scan has read the same bytes
			if !yield(&current) {
				return
			}
		}
		return
	}
	for i := range s.held {
		if !yield(&s.held[i]) {
			return
		}
	}
}

// Frame contains the fields that the batches of all formats have.
type Frame struct {
	Magic           int8
	Size            int
	Checksum        uint32
	Codec           string // Kafka's name of the compression
	Timestamp       int64  // the highest timestamp of the records; -1 in magic 0
	IsLogAppendTime bool
}

// Frame returns the fields that the batches of all formats have.
func (s *Scanned) Frame() Frame {
	be := binary.BigEndian
	f := Frame{Magic: int8(s.stored[atMagic]), Size: len(s.stored), Timestamp: noTimestamp, Codec: "unknown"}
	attributes := s.Attributes
	if f.Magic == 2 {
		f.Checksum, f.Timestamp = be.Uint32(s.stored[atCRC:]), s.MaxTimestamp
	} else {
		f.Checksum, attributes = be.Uint32(s.stored[atMessageCRC:]), int16(s.stored[atMessageAttributes])
	}
	if f.Magic == 1 {
		f.Timestamp = int64(be.Uint64(s.stored[atMessageAttributes+1:]))
	}
	if codec := int(attributes & CompressionMask); codec < len(codecNames) {
		f.Codec = codecNames[codec]
	}
	f.IsLogAppendTime = f.Magic > 0 && attributes&LogAppendTime != 0
	return f
}

// PeekSize is the number of bytes that Peek needs.
const PeekSize = atMagic + 1

// Peek returns the first field and the size of the batch at the start of data. That field is the base offset in magic 2,
// and the last offset in the old formats. The result ok is false if no batch of any format can begin with these bytes.
func Peek(data []byte) (offset, size int64, ok bool) {
	if len(data) < PeekSize || data[atMagic] > 2 {
		return 0, 0, false
	}
	offset = int64(binary.BigEndian.Uint64(data))
	size = int64(int32(binary.BigEndian.Uint32(data[atLength:]))) + lengthCountsFrom
	return offset, size, offset >= 0 && size >= [...]int64{minMessageSize, minMessageSize + 8, HeaderSize}[data[atMagic]]
}

// HasValidChecksum verifies the checksum of a batch.
//
// REQUIRES: Peek has accepted the batch, and has returned its length.
func HasValidChecksum(batch []byte) bool {
	if batch[atMagic] == 2 {
		return binary.BigEndian.Uint32(batch[atCRC:]) == crc32.Checksum(batch[atAttributes:], castagnoli)
	}
	return binary.BigEndian.Uint32(batch[atMessageCRC:]) == crc32.ChecksumIEEE(batch[atMagic:])
}

// Scanner reads fetched records of all formats and codecs. It reuses its memory. The zero value is ready for use.
type Scanner struct {
	// Streaming makes Scan leave Scanned.Records nil. The caller must then read the records with Scanned.All. The memory needed
	// depends on the largest record, not on the largest batch. But Scan still needs memory for a whole zstd window, and for a
	// whole Snappy block if the data has no framing.
	Streaming bool

	codecs  codecs
	scanned Scanned
}

// Scan calls visit for each complete batch in data, until visit fails. The batch is valid during the call. A batch may
// expand to maxPlain bytes.
func (s *Scanner) Scan(data []byte, maxPlain int, visit func(*Scanned) error) error {
	in, out := reader{data: data, maxPlain: maxPlain, codecs: &s.codecs}, &s.scanned
	for in.next() {
		out.Batch, out.Records, out.Next, out.stored = Batch{}, nil, in.nextOffset, data[in.pos:in.end]
		out.held, out.isLarge = out.held[:0], false
		if in.magic == 2 {
			out.Batch = in.batch
		}
		if s.Streaming {
			out.holdOrCheck(&in)
		} else {
			for r := range in.records {
				out.held = append(out.held, r)
			}
			out.Records = out.held
		}
		if in.err != nil {
			break
		}
		if err := visit(out); err != nil {
			return err
		}
	}
	return in.err
}

// A streaming Scanner holds a batch in memory if it is within these limits. It decodes a larger batch twice.
const (
	maxHeldBytes   = 2 << 20
	maxHeldRecords = 1 << 14
)

// holdOrCheck decodes the whole batch in advance, so that no visitor sees a part of an invalid batch. It keeps the records of a
// small batch in memory. For a large batch, it only validates the records.
func (s *Scanned) holdOrCheck(in *reader) {
	limit := in.maxPlain
	in.maxPlain = min(limit, maxHeldBytes)
	for r := range in.records {
		if s.isLarge = len(s.held) == maxHeldRecords; s.isLarge {
			break
		}
		s.held = append(s.held, r)
	}
	in.maxPlain = limit
	if s.isLarge || errors.Is(in.err, ErrTooLarge) {
		s.isLarge, in.err = true, nil
		s.in = *in
		in.stream(func(Record) bool { return true })
	}
}

// Fetches returns a function that scans the data of a fetch response. That function skips the batches that end before the fetch
// offset, and returns the offset for the next fetch. A batch may have up to 64 MiB after decompression.
func (s *Scanner) Fetches(visit func(*Scanned) error) func(data []byte, offset int64) (int64, error) {
	return func(data []byte, offset int64) (int64, error) {
		err := s.Scan(data, 64<<20, func(b *Scanned) error {
			if b.Next <= offset {
				return nil
			}
			if err := visit(b); err != nil {
				return err
			}
			offset = b.Next
			return nil
		})
		return offset, err
	}
}
