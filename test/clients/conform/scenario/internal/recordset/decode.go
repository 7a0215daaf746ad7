package recordset

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Decoded contains the records of one partition in a Fetch response.
type Decoded struct {
	Records   []Record       // without markers
	Batches   []BatchSummary // only of magic 2
	Truncated bool           // the last entry is incomplete
	Magic     map[int8]bool  // the formats that occur
	codec     map[int8]bool  // the codecs that occur
}

// BatchSummary describes a record batch.
type BatchSummary struct {
	FirstOffset   int64
	ProducerID    int64
	ProducerEpoch int16
	Content       string // the quoted values, or the kind of marker, each after a space
}

// CodecNames returns the codecs that occur, such as "none+gzip".
func (d *Decoded) CodecNames() string {
	var s []string
	for i, n := range CodecTitles {
		if d.codec[int8(i)] {
			s = append(s, n)
		}
	}
	return strings.Join(s, "+")
}

// Decode decodes records of any format, as strictly as the clients of that format do.
func Decode(raw []byte) (d Decoded, err error) {
	d = Decoded{Magic: map[int8]bool{}, codec: map[int8]bool{}}
	for len(raw) > 0 {
		if len(raw) < 17 || len(raw)-12 < int(binary.BigEndian.Uint32(raw[8:])) {
			d.Truncated = true
			return d, nil
		}
		entry := raw[:12+int(binary.BigEndian.Uint32(raw[8:]))]
		raw = raw[len(entry):]
		d.Magic[int8(entry[16])] = true
		if entry[16] == 2 {
			err = d.batch(entry)
		} else {
			err = d.message(entry)
		}
		if err != nil {
			return d, err
		}
	}
	return d, nil
}

func (d *Decoded) message(entry []byte) error {
	offset, magic, attributes, timestamp, key, value, err := parseMessage(entry)
	if err != nil {
		return err
	}
	codec := attributes & 7
	d.codec[codec] = true
	one := Record{Offset: offset, Time: RelativeTime(timestamp), appended: attributes&8 != 0, Key: key, Value: value}
	if codec == NoCodec {
		d.Records = append(d.Records, one)
		return nil
	}
	if codec == zstdCodec {
		return errors.New("zstd in an old format")
	}
	if codec == LZ4 && value[4] != 0x60 {
		return fmt.Errorf("old clients refuse an LZ4 frame with flags %#x: they need independent blocks, no checksums and no size", value[4])
	}
	if codec == LZ4 && setLZ4Checksum(value, magic == 0) {
		return fmt.Errorf("clients of magic %d refuse this checksum of an LZ4 frame's header", magic)
	}
	if codec == LZ4 {
		setLZ4Checksum(value, false)
	}
	set, err := kgo.DefaultDecompressor().Decompress(value, kgo.CompressionCodecType(codec))
	if err != nil {
		return fmt.Errorf("%s: %w", CodecTitles[codec], err)
	}
	var inner []Record
	for len(set) > 0 {
		if len(set) < 12 || len(set)-12 < int(binary.BigEndian.Uint32(set[8:])) {
			return errors.New("a compressed set ends early")
		}
		n := 12 + int(binary.BigEndian.Uint32(set[8:]))
		o, m, a, t, k, v, err := parseMessage(set[:n])
		switch {
		case err != nil:
			return fmt.Errorf("in a compressed set: %w", err)
		case m != magic:
			return fmt.Errorf("magic %d within magic %d", m, magic)
		case a&7 != 0:
			return errors.New("compressed twice")
		}
		r := Record{Offset: o, Time: RelativeTime(t), Key: k, Value: v}
		if one.appended {
			r.Time, r.appended = one.Time, true
		}
		inner, set = append(inner, r), set[n:]
	}
	if len(inner) == 0 {
		return errors.New("an empty compressed set")
	}
	last := inner[len(inner)-1].Offset
	if magic == 0 && last != offset {
		return fmt.Errorf("a compressed set ends with offset %d, but its wrapper has offset %d", last, offset)
	}
	for _, r := range inner {
		r.Offset += offset - last // magic 1 has relative offsets
		d.Records = append(d.Records, r)
	}
	return nil
}

func parseMessage(entry []byte) (offset int64, magic, attributes int8, timestamp int64, key, value []byte, err error) {
	if len(entry) < 26 || len(entry) < 34 && entry[16] == 1 {
		return 0, 0, 0, 0, nil, nil, errors.New("a message is too short")
	}
	offset, magic, attributes, timestamp = int64(binary.BigEndian.Uint64(entry)), int8(entry[16]), int8(entry[17]), NoTime
	if sum := crc32.ChecksumIEEE(entry[16:]); sum != binary.BigEndian.Uint32(entry[12:]) {
		return offset, 0, 0, 0, nil, nil, fmt.Errorf("a wrong checksum at offset %d", offset)
	}
	rest := entry[18:]
	if magic == 1 {
		timestamp, rest = int64(binary.BigEndian.Uint64(rest)), rest[8:]
	}
	for _, field := range []*[]byte{&key, &value} {
		if len(rest) < 4 {
			return offset, 0, 0, 0, nil, nil, errors.New("a message ends early")
		}
		n := int32(binary.BigEndian.Uint32(rest))
		rest = rest[4:]
		if n >= 0 {
			if int(n) > len(rest) {
				return offset, 0, 0, 0, nil, nil, errors.New("a message ends early")
			}
			*field, rest = rest[:n:n], rest[n:]
		}
	}
	return offset, magic, attributes, timestamp, key, value, nil
}

func (d *Decoded) batch(entry []byte) error {
	var b kmsg.RecordBatch
	if err := b.ReadFrom(entry); err != nil {
		return err
	}
	if batchChecksum(entry) != uint32(b.CRC) {
		return fmt.Errorf("a wrong checksum in the batch at %d", b.FirstOffset)
	}
	codec := int8(b.Attributes & 7)
	summary := BatchSummary{FirstOffset: b.FirstOffset, ProducerID: b.ProducerID, ProducerEpoch: b.ProducerEpoch}
	set, err := kgo.DefaultDecompressor().Decompress(b.Records, kgo.CompressionCodecType(codec))
	if err != nil {
		return err
	}
	for len(set) > 0 {
		size, used := binary.Varint(set)
		var one kmsg.Record
		if err := one.ReadFrom(set[:used+int(size)]); err != nil {
			return err
		}
		set = set[used+int(size):]
		if b.Attributes&controlBatch != 0 {
			var key kmsg.ControlRecordKey
			if err := key.ReadFrom(one.Key); err != nil {
				return err
			}
			summary.Content += " " + strings.ToLower(key.Type.String())
			continue
		}
		summary.Content += fmt.Sprintf(" %q", one.Value)
		d.codec[codec] = true
		r := Record{Offset: b.FirstOffset + int64(one.OffsetDelta),
			Time: RelativeTime(b.FirstTimestamp + one.TimestampDelta64), Key: one.Key, Value: one.Value, Headers: one.Headers}
		if b.Attributes&8 != 0 {
			r.Time, r.appended = RelativeTime(b.MaxTimestamp), true
		}
		d.Records = append(d.Records, r)
	}
	d.Batches = append(d.Batches, summary)
	return nil
}
