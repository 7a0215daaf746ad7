package demo

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
)

// Positions in a message of format 0 or 1.
const (
	atSize   = 8
	atCRC    = 12
	atFormat = 16
)

const gzipCodec = 1

// message is a message of format 0 or 1. Its offset is the one on the wire, which client libraries hide.
type message struct {
	offset int64
	codec  int8
	value  []byte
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
	if end <= atFormat || end > len(set) || !recordbatch.HasValidChecksum(set[:end]) {
		return m, nil, errors.New("a message has a wrong size or checksum")
	}
	return m, set[end:], nil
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
