package recordbatch

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/kcoord/kcoord/storage"
)

// Each error of UpConvert and DownConvert wraps one of these.
var (
	// ErrCorrupt means that a checksum, a length or compressed data is wrong.
	ErrCorrupt = storage.ErrCorrupt
	// ErrInvalid means that the records are intact but break a rule of their format.
	ErrInvalid = errors.New("invalid records")
	// ErrTooLarge means that a decompressed batch exceeds the caller's limit.
	ErrTooLarge = errors.New("records are too large")
	// ErrCodec means that Kafka has no such codec.
	ErrCodec = errors.New("unknown compression codec")
)

// reader reads records of all formats and codecs. Like Kafka, it treats an uncompressed message as a batch of one
// record, and ignores a truncated last batch.
type reader struct {
	data     []byte
	maxPlain int
	codecs   *codecs
	err      error

	// The current batch.
	pos, end   int // where the batch begins and ends in data
	magic      int8
	attributes int16
	nextOffset int64
	batch      Batch   // valid for magic 2
	message    message // valid for magic 0 and 1
}

func (r *reader) codec() int16 { return r.attributes & CompressionMask }

// next moves to the next batch and verifies its checksum. It returns false at the end and after an error.
func (r *reader) next() bool {
	if r.err != nil {
		return false
	}
	r.pos = r.end
	size, err := entrySize(r.data[r.pos:])
	if size == 0 {
		r.fail(err)
		return false
	}
	r.end += size
	entry := r.data[r.pos:r.end]
	if r.magic = int8(entry[atMagic]); r.magic == 2 {
		r.batch, err = Parse(entry, int64(r.pos))
		r.attributes, r.nextOffset = r.batch.Attributes, r.batch.NextOffset()
	} else {
		err = r.message.parse(entry)
		r.attributes, r.nextOffset = r.message.attributes, r.message.offset+1
	}
	r.fail(err)
	return err == nil
}

// fail records the first error, together with the offset and byte position of the current batch. It ignores nil.
func (r *reader) fail(err error) {
	if err != nil && r.err == nil {
		r.err = fmt.Errorf("offset %d at byte %d: %w", int64(binary.BigEndian.Uint64(r.data[r.pos:])), r.pos, err)
	}
}

// records iterates over the records of the current batch. The records are valid until this method is called again. Check r.err
// after the iteration.
func (r *reader) records(yield func(Record) bool) {
	switch m := &r.message; {
	case r.magic == 2:
		r.fail(r.readBatch(yield))
	case r.codec() == codecNone:
		yield(Record{Offset: m.offset, Timestamp: m.timestamp, Key: m.key, Value: m.value})
	default:
		r.fail(r.readWrapper(yield))
	}
}

func (r *reader) readBatch(yield func(Record) bool) error {
	b := &r.batch
	it := b.Iter()
	if b.Compressed() {
		if b.Count == 0 {
			return nil
		}
		it.rest, it.err = r.codecs.decompress(it.rest, r.codec(), r.magic, r.maxPlain)
	}
	for it.Next() {
		if !yield(it.Record) {
			break
		}
	}
	return it.err
}

func (r *reader) readWrapper(yield func(Record) bool) error {
	wrapper := &r.message
	switch {
	case r.codec() == codecZstd:
		return fmt.Errorf("%w: magic %d does not allow zstd", ErrInvalid, r.magic)
	case wrapper.value == nil:
		return fmt.Errorf("%w: a compressed message has no value", ErrInvalid)
	}
	plain, err := r.codecs.decompress(wrapper.value, r.codec(), r.magic, r.maxPlain)
	if err != nil {
		return err
	}
	set := innerSet{wrapper: wrapper}
	if _, err := set.check(plain); err != nil {
		return err
	}
	if err := set.findBase(); err != nil {
		return err
	}
	_, _, err = set.read(plain, yield)
	return err
}

// innerSet reads the decompressed messages inside a compressed wrapper message. It needs two passes: first give all messages to
// the method check, then call findBase, and then give the same messages to the method read.
type innerSet struct {
	wrapper    *message
	pos        int   // the position of the next message in the current pass
	last, base int64 // the last message's offset as stored, and the amount to add to each stored offset
}

// check checks the structure of the whole messages in plain, and returns the bytes after them.
func (s *innerSet) check(plain []byte) (rest []byte, _ error) {
	for {
		size, err := entrySize(plain)
		if err != nil {
			return nil, fmt.Errorf("decompressed byte %d: %w", s.pos, err)
		}
		if size == 0 {
			return plain, nil
		}
		if magic := int8(plain[atMagic]); magic != s.wrapper.magic {
			return nil, fmt.Errorf("%w: magic %d within magic %d", ErrInvalid, magic, s.wrapper.magic)
		}
		if plain[atMessageAttributes]&CompressionMask != 0 {
			return nil, fmt.Errorf("%w: a message is compressed twice", ErrInvalid)
		}
		s.last = int64(binary.BigEndian.Uint64(plain))
		s.pos, plain = s.pos+size, plain[size:]
	}
}

// findBase computes the amount that turns the offsets of the inner messages into absolute offsets.
func (s *innerSet) findBase() error {
	switch {
	case s.pos == 0:
		return fmt.Errorf("%w: a compressed message contains no messages", ErrInvalid)
	case s.wrapper.magic == 0 || s.wrapper.offset == 0: // some producers leave the wrapper's offset at 0
	case s.wrapper.offset < s.last:
		return fmt.Errorf("%w: the last inner offset %d is greater than the wrapper's", ErrInvalid, s.last)
	default:
		s.base = s.wrapper.offset - s.last
	}
	s.pos = 0
	return nil
}

// read yields each complete message in plain, and returns the bytes after the last one.
func (s *innerSet) read(plain []byte, yield func(Record) bool) (rest []byte, wantsMore bool, _ error) {
	var m message
	for size, ok := completeSize(plain); ok; size, ok = completeSize(plain) {
		if err := m.parse(plain[:size]); err != nil {
			return nil, false, fmt.Errorf("decompressed byte %d: %w", s.pos, err)
		}
		if s.wrapper.attributes&LogAppendTime != 0 {
			m.timestamp = s.wrapper.timestamp
		}
		if !yield(Record{Offset: s.base + m.offset, Timestamp: m.timestamp, Key: m.key, Value: m.value}) {
			return nil, false, nil
		}
		s.pos, plain = s.pos+size, plain[size:]
	}
	return plain, true, nil
}
