// Package exchange sends one request to a broker and reads its response, on a connection that kcoord opened itself.
package exchange

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// Options contains the details of one exchange.
type Options struct {
	CorrelationID int32
	Timeout       time.Duration // for the request and its response together
	MaxResponse   int32         // bytes
	ClientID      *string       // nil: "kcoord"

	// ExplainHead may be nil. If set, it is called after the read of the response's first eight bytes, with those bytes and the
	// read's error. The error that it returns replaces the read's error.
	ExplainHead func(head []byte, err error) error
}

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("kcoord"))

// Do sends req and reads the response into resp. After an error, the caller must close the connection, because a late
// response would look like the response to the next request.
func Do(nc net.Conn, req kmsg.Request, resp kmsg.Response, o Options) error {
	if err := nc.SetDeadline(time.Now().Add(o.Timeout)); err != nil {
		return err
	}
	format := formatter
	if o.ClientID != nil {
		format = kmsg.NewRequestFormatter(kmsg.FormatterClientID(*o.ClientID))
	}
	frame := format.AppendRequest(make([]byte, 0, 256), req, o.CorrelationID)
	if _, err := nc.Write(frame); err != nil && !WasClosed(err) { // if the broker has closed, read anyway: a TLS alert may say why
		return err
	}
	body, err := readResponse(nc, o)
	if err != nil {
		return err
	}
	// If a broker does not know the version of an ApiVersions request, it sends its response in version 0.
	if v, ok := resp.(*kmsg.ApiVersionsResponse); ok && len(body) >= 2 && int16(binary.BigEndian.Uint16(body)) == kerr.UnsupportedVersion.Code {
		v.ErrorCode = kerr.UnsupportedVersion.Code
		return nil
	}
	return wire.DecodeResponse(resp, body)
}

// readResponse returns the bytes after the correlation id. Its buffer grows only with the bytes that have arrived.
func readResponse(nc net.Conn, o Options) ([]byte, error) {
	var head [8]byte
	_, err := io.ReadFull(nc, head[:])
	if o.ExplainHead != nil {
		err = o.ExplainHead(head[:], err)
	}
	if err != nil {
		return nil, err
	}
	size := int32(binary.BigEndian.Uint32(head[:]))
	if size < 4 || size > o.MaxResponse {
		return nil, fmt.Errorf("invalid response size %d", size)
	}
	if id := int32(binary.BigEndian.Uint32(head[4:])); id != o.CorrelationID {
		return nil, fmt.Errorf("the response has correlation id %d instead of %d", id, o.CorrelationID)
	}
	const mostInAdvance = 8 << 20 // allocate no more than this up front, because the announced size may be wrong
	body := bytes.NewBuffer(make([]byte, 0, min(size, mostInAdvance)+bytes.MinRead))
	if _, err = io.CopyN(body, nc, int64(size)-4); errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return body.Bytes(), err
}

// WasClosed reports whether the other side has closed the connection.
func WasClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
