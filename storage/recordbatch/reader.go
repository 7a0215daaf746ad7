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
	pos, end   int // in data
	magic      int8
	attributes int16
	nextOffset int64
	batch      Batch   // magic 2
	message    message // magic 0 and 1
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

// fail keeps the first error, together with the place of the current batch. It ignores nil.
func (r *reader) fail(err error) {
	if err != nil && r.err == nil {
		r.err = fmt.Errorf("offset %d at byte %d: %w", int64(binary.BigEndian.Uint64(r.data[r.pos:])), r.pos, err)
	}
}

// records iterates over the records of the current batch. They are valid until the next call. Check r.err afterwards.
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
	set, err := r.codecs.decompress(wrapper.value, r.codec(), r.magic, r.maxPlain)
	if err != nil {
		return err
	}
	base, err := innerBase(wrapper, set)
	if err != nil {
		return err
	}
	var m message
	for pos := 0; ; {
		size, ok := completeSize(set[pos:])
		if !ok {
			return nil
		}
		if err := m.parse(set[pos : pos+size]); err != nil {
			return fmt.Errorf("decompressed byte %d: %w", pos, err)
		}
		if wrapper.attributes&LogAppendTime != 0 {
			m.timestamp = wrapper.timestamp
		}
		if !yield(Record{Offset: base + m.offset, Timestamp: m.timestamp, Key: m.key, Value: m.value}) {
			return nil
		}
		pos += size
	}
}

// innerBase checks the structure of a wrapper's decompressed set. It returns the base of the offsets in the set.
func innerBase(wrapper *message, set []byte) (int64, error) {
	var last int64
	pos := 0
	for {
		size, err := entrySize(set[pos:])
		if err != nil {
			return 0, fmt.Errorf("decompressed byte %d: %w", pos, err)
		}
		if size == 0 {
			break
		}
		if magic := int8(set[pos+atMagic]); magic != wrapper.magic {
			return 0, fmt.Errorf("%w: magic %d within magic %d", ErrInvalid, magic, wrapper.magic)
		}
		if set[pos+atMessageAttributes]&CompressionMask != 0 {
			return 0, fmt.Errorf("%w: a message is compressed twice", ErrInvalid)
		}
		last = int64(binary.BigEndian.Uint64(set[pos:]))
		pos += size
	}
	switch {
	case pos == 0:
		return 0, fmt.Errorf("%w: a compressed message contains no messages", ErrInvalid)
	case wrapper.magic == 0 || wrapper.offset == 0: // some producers leave the wrapper's offset at 0
		return 0, nil
	case wrapper.offset < last:
		return 0, fmt.Errorf("%w: the last inner offset %d is greater than the wrapper's", ErrInvalid, last)
	}
	return wrapper.offset - last, nil
}
