package demo

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Positions in a message of format 0 or 1.
const (
	atSize   = 8
	atCRC    = 12
	atFormat = 16
)

const gzipCodec = 1

// message is a message of format 0 or 1. The demo encodes it without storage/recordbatch, because it checks that package.
type message struct {
	offset int64
	codec  int8
	value  []byte
}

func (m message) encode(format int8) []byte {
	var b []byte
	if format == 0 {
		b = (&kmsg.MessageV0{Offset: m.offset, Attributes: m.codec, Value: m.value}).AppendTo(nil)
	} else {
		b = (&kmsg.MessageV1{Offset: m.offset, Magic: 1, Attributes: m.codec, Timestamp: time.Now().UnixMilli(), Value: m.value}).AppendTo(nil)
	}
	binary.BigEndian.PutUint32(b[atSize:], uint32(len(b)-atCRC))
	binary.BigEndian.PutUint32(b[atCRC:], crc32.ChecksumIEEE(b[atFormat:]))
	return b
}

// decodeMessage checks the format and checksum of the first message of a set, and returns it with the rest of the set.
func decodeMessage(set []byte, format int8) (m message, rest []byte, err error) {
	if format == 0 {
		var v0 kmsg.MessageV0
		err = v0.ReadFrom(set)
		m = message{v0.Offset, v0.Attributes, v0.Value}
	} else {
		var v1 kmsg.MessageV1
		err = v1.ReadFrom(set)
		m = message{v1.Offset, v1.Attributes, v1.Value}
	}
	if err != nil || int8(set[atFormat]) != format {
		return m, nil, fmt.Errorf("expected a message of format %d, but got the bytes %.32x", format, set)
	}
	end := atCRC + int(binary.BigEndian.Uint32(set[atSize:]))
	if end < atFormat || end > len(set) || crc32.ChecksumIEEE(set[atFormat:end]) != binary.BigEndian.Uint32(set[atCRC:]) {
		return m, nil, errors.New("a message has a wrong size or checksum")
	}
	return m, set[end:], nil
}

// wrap compresses values into one wrapper message. A producer counts from 0, because it does not know the offsets yet.
func wrap(values []string, format int8) ([]byte, error) {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	for i, value := range values {
		if _, err := w.Write(message{offset: int64(i), value: []byte(value)}.encode(format)); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return message{int64(len(values) - 1), gzipCodec, compressed.Bytes()}.encode(format), nil
}

// unwrap returns the offsets and values of the messages in a wrapper, as they are on the wire.
func unwrap(wrapper message, format int8) (offsets []int64, values []string, err error) {
	if wrapper.codec != gzipCodec {
		return nil, nil, fmt.Errorf("the message has codec %d instead of gzip", wrapper.codec)
	}
	r, err := gzip.NewReader(bytes.NewReader(wrapper.value))
	if err != nil {
		return nil, nil, err
	}
	set, err := io.ReadAll(r)
	if err != nil {
		return nil, nil, err
	}
	for len(set) > 0 {
		var m message
		if m, set, err = decodeMessage(set, format); err != nil {
			return nil, nil, err
		}
		offsets = append(offsets, m.offset)
		values = append(values, string(m.value))
	}
	return offsets, values, nil
}
