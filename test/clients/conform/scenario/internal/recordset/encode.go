// Package recordset encodes and decodes message sets of magic 0 and 1 (KIP-31, KIP-32) and record batches of magic 2.
// It is independent of kcoord's own codecs, which the scenarios test.
package recordset

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"
	"time"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Codecs.
const (
	NoCodec   = int8(kgo.CodecNone)
	Gzip      = int8(kgo.CodecGzip)
	Snappy    = int8(kgo.CodecSnappy)
	LZ4       = int8(kgo.CodecLz4)
	zstdCodec = int8(kgo.CodecZstd)
)

// CodecTitles contains the name of each codec.
var CodecTitles = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// Attributes of a record batch.
const (
	transactionalBatch = 0x10
	controlBatch       = 0x20
)

// timeOrigin is time 0 of the scenarios' records. It is recent, or retention would delete them.
var timeOrigin = time.Now().Add(-time.Minute).UnixMilli()

// NoTime is the time of a record without a timestamp.
const NoTime = int64(-1)

// AbsoluteTime converts the time of a Record to a timestamp.
func AbsoluteTime(t int64) int64 {
	if t == NoTime {
		return NoTime
	}
	return timeOrigin + t
}

// RelativeTime converts a timestamp to the time of a Record.
func RelativeTime(timestamp int64) int64 {
	if timestamp == NoTime {
		return NoTime
	}
	return timestamp - timeOrigin
}

// Record is a record of any format.
type Record struct {
	Offset     int64
	Time       int64 // milliseconds since timeOrigin, or NoTime
	appended   bool  // the broker set the time
	Key, Value []byte
	Headers    []kmsg.Header
}

// NewRecord returns a record with time n.
func NewRecord(n int64, key, value string) Record {
	return Record{Time: n, Key: []byte(key), Value: []byte(value)}
}

// Numbered returns records such as k3=v3, which has time 3.
func Numbered(from, to int) (records []Record) {
	for i := from; i < to; i++ {
		records = append(records, NewRecord(int64(i), fmt.Sprintf("k%d", i), fmt.Sprintf("v%d", i)))
	}
	return records
}

func (r Record) String() string {
	s := fmt.Sprintf("%d", r.Offset)
	switch {
	case r.appended:
		s += " appended"
	case r.Time != NoTime:
		s += fmt.Sprintf(" t%+d", r.Time)
	}
	s += " " + bytesOrNull(r.Key) + "=" + bytesOrNull(r.Value)
	for _, h := range r.Headers {
		s += fmt.Sprintf(" [%s: %s]", h.Key, bytesOrNull(h.Value))
	}
	return s
}

func bytesOrNull(b []byte) string {
	switch {
	case b == nil:
		return "null"
	case len(b) > 40:
		return fmt.Sprintf("%.8s…(%d bytes)", b, len(b))
	}
	return string(b)
}

// message encodes one entry of a message set.
func message(magic, attributes int8, offset, timestamp int64, key, value []byte) []byte {
	body := []byte{byte(magic), byte(attributes)}
	if magic == 1 {
		body = binary.BigEndian.AppendUint64(body, uint64(timestamp))
	}
	for _, b := range [][]byte{key, value} {
		if b == nil {
			body = binary.BigEndian.AppendUint32(body, 1<<32-1)
		} else {
			body = append(binary.BigEndian.AppendUint32(body, uint32(len(b))), b...)
		}
	}
	m := binary.BigEndian.AppendUint64(nil, uint64(offset))
	m = binary.BigEndian.AppendUint32(m, uint32(len(body)+4))
	return append(binary.BigEndian.AppendUint32(m, crc32.ChecksumIEEE(body)), body...)
}

// Messages encodes an uncompressed message set with offsets from 0.
func Messages(magic int8, records ...Record) (set []byte) {
	for i, r := range records {
		set = append(set, message(magic, 0, int64(i), AbsoluteTime(r.Time), r.Key, r.Value)...)
	}
	return set
}

// Wrap compresses a message set into one message.
func Wrap(magic, codec int8, inner []byte, last, timestamp int64) []byte {
	return message(magic, codec, last, timestamp, nil, compress(magic, codec, inner))
}

// MessageSet encodes records as a producer before Kafka 0.11 does.
func MessageSet(magic, codec int8, records ...Record) []byte {
	set := Messages(magic, records...)
	if codec == NoCodec {
		return set
	}
	newest := NoTime
	for _, r := range records {
		newest = max(newest, AbsoluteTime(r.Time))
	}
	return Wrap(magic, codec, set, int64(len(records)-1), newest)
}

// Batch encodes records as a current producer without idempotence does.
func Batch(codec int8, records ...Record) []byte {
	return encodeBatch(kmsg.RecordBatch{ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}, codec, records)
}

// TxnBatch encodes values as a transactional producer does.
func TxnBatch(pid int64, epoch int16, sequence int32, values ...string) []byte {
	var records []Record
	for _, v := range values {
		records = append(records, Record{Time: RelativeTime(time.Now().UnixMilli()), Value: []byte(v)})
	}
	return encodeBatch(kmsg.RecordBatch{Attributes: transactionalBatch, ProducerID: pid, ProducerEpoch: epoch,
		FirstSequence: sequence}, NoCodec, records)
}

// encodeBatch completes a batch that has only its producer's fields.
func encodeBatch(b kmsg.RecordBatch, codec int8, records []Record) []byte {
	b.PartitionLeaderEpoch, b.Magic, b.Attributes = -1, 2, b.Attributes|int16(codec)
	b.NumRecords, b.LastOffsetDelta, b.FirstTimestamp = int32(len(records)), int32(len(records)-1), AbsoluteTime(records[0].Time)
	for i, r := range records {
		timestamp := AbsoluteTime(r.Time)
		b.MaxTimestamp = max(b.MaxTimestamp, timestamp)
		one := kmsg.Record{OffsetDelta: int32(i), TimestampDelta64: timestamp - b.FirstTimestamp, Key: r.Key,
			Value: r.Value, Headers: r.Headers}
		one.Length = int32(len(one.AppendTo(nil)) - 1) // without the length field, which is one byte while it is 0
		b.Records = one.AppendTo(b.Records)
	}
	b.Records = compress(2, codec, b.Records)
	raw := b.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
	binary.BigEndian.PutUint32(raw[17:], batchChecksum(raw))
	return raw
}

func batchChecksum(raw []byte) uint32 {
	return crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli))
}

func compress(magic, codec int8, b []byte) []byte {
	if codec == NoCodec {
		return b
	}
	if codec == LZ4 && magic < 2 {
		var out bytes.Buffer
		w := lz4.NewWriter(&out)
		if err := w.Apply(lz4.ChecksumOption(false), lz4.BlockSizeOption(lz4.Block64Kb)); err != nil {
			panic(err)
		}
		_, _ = w.Write(b) // a bytes.Buffer never fails
		_ = w.Close()
		setLZ4Checksum(out.Bytes(), magic == 0)
		return out.Bytes()
	}
	c, err := kgo.DefaultCompressor(map[int8]kgo.CompressionCodec{
		Gzip: kgo.GzipCompression(), Snappy: kgo.SnappyCompression(), LZ4: kgo.Lz4Compression(),
	}[codec])
	if err != nil {
		panic(err)
	}
	out, got := c.Compress(new(bytes.Buffer), b)
	if int8(got) != codec {
		panic("the compressor chose another codec")
	}
	return out
}

// setLZ4Checksum sets the checksum in the header of an LZ4 frame. With magic 0, the checksum also covers the frame's
// magic number (KAFKA-3160).
func setLZ4Checksum(frame []byte, isMagic0 bool) (changed bool) {
	end := 6
	if frame[4]&8 != 0 {
		end += 8 // the content's size
	}
	from := 4
	if isMagic0 {
		from = 0
	}
	sum := byte(xxh32(frame[from:end]) >> 8)
	changed, frame[end] = frame[end] != sum, sum
	return changed
}

// xxh32 returns the xxHash with seed 0 of fewer than 16 bytes.
func xxh32(b []byte) uint32 {
	const p1, p2, p3, p4, p5 = 2654435761, 2246822519, 3266489917, 668265263, 374761393
	h := uint32(p5) + uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		h = bits.RotateLeft32(h+binary.LittleEndian.Uint32(b)*p3, 17) * p4
	}
	for _, c := range b {
		h = bits.RotateLeft32(h+uint32(c)*p5, 11) * p1
	}
	h = (h ^ h>>15) * p2
	h = (h ^ h>>13) * p3
	return h ^ h>>16
}
