package proxy

import (
	"bytes"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// Exchange sends kcoord's own requests over a client's connection to the broker. These requests carry the client id and the
// correlation id of the header that was passed to BrokerConn.Exchange. No forwarded request may be in flight meanwhile.
type Exchange struct {
	b             *BrokerConn
	format        *kmsg.RequestFormatter
	correlationID int32
}

// responseHead is the start of a response.
type responseHead struct{ size, correlationID int32 }

// Exchange returns an Exchange whose requests have the client id and the correlation id of the header h.
func (b *BrokerConn) Exchange(h *wire.Header) Exchange {
	return Exchange{b, kmsg.NewRequestFormatter(kmsg.FormatterClientID(string(h.ClientID))), h.CorrelationID}
}

// IsAsking reports whether an Exchange waits for the start of a response.
func (b *BrokerConn) IsAsking() bool { return b.asking.Load() }

// Tell sends a request that has no response.
func (e Exchange) Tell(req kmsg.Request) error {
	return e.b.Send(e.format.AppendRequest(nil, req, e.correlationID))
}

// Ask sends a request and returns the response. Before it reads the response, it calls admit with the response's size. If admit
// fails, Ask skips the response and returns that error.
func (e Exchange) Ask(req kmsg.Request, admit func(size int) error) (kmsg.Response, error) {
	e.b.asking.Store(true)
	if err := e.Tell(req); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	var head responseHead
	select {
	case head = <-e.b.answers:
	case <-e.b.stop:
		return nil, brokerError(net.ErrClosed)
	case <-e.b.stopped:
		return nil, brokerError(net.ErrClosed)
	}
	if head.size < 4 || head.correlationID != e.correlationID {
		return nil, wire.ErrMismatch
	}
	body, err := e.readBody(int(head.size)-4, admit)
	if err != nil {
		return nil, err
	}
	if err := wire.DecodeResponse(resp, body); err != nil {
		return nil, err
	}
	return resp, nil
}

func (e Exchange) readBody(size int, admit func(size int) error) ([]byte, error) {
	var body bytes.Buffer
	dst, refused := io.Discard, admit(size)
	if refused == nil {
		body.Grow(size + bytes.MinRead) // with less room, the last read would double the buffer
		dst = &body
	}
	if err := e.b.in.StreamTo(dst, nil, size); err != nil {
		return nil, brokerError(err)
	}
	e.b.readNext()
	return body.Bytes(), refused
}
