package proxy

import (
	"encoding/binary"
	"errors"
	"net"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// Limits for the bodies of the broker's responses.
const (
	maxGathered  = 16 << 10 // shorter bodies are gathered with other responses and written together
	maxRewritten = 64 << 10 // shorter bodies are rewritten in memory
	chunkSize    = 32 << 10 // bodies above maxRewritten are streamed, and rewritten in chunks of this size
)

// Response describes a response that the broker has begun to send.
type Response struct {
	Key, Version  int16
	CorrelationID int32
	Size          int           // size of its frame without the first four bytes
	Produce       *Produce      // nil unless Produce.NeedsResponse
	ExtraBrokers  []ExtraBroker // a gateway adds them to a Metadata or DescribeCluster response
}

// PeekResponse returns the next n bytes of a response, and leaves them for Relay. Only Responses.Arrived may call it,
// before Relay can run.
func (b *BrokerConn) PeekResponse(n int) ([]byte, error) { return b.in.Peek(n) }

// Relay passes a response on to the client. The buffer out contains earlier responses, which have not been written yet.
// Relay appends a short response to this buffer. Before a long one, it sends the earlier responses and empties the
// buffer. Call Relay in the order in which Responses.Arrived was called.
func (b *BrokerConn) Relay(r Response, client net.Conn, out *[]byte) error {
	size := r.Size - 4
	var err error
	switch {
	case r.Produce != nil:
		err = b.relayProduce(r, client, out, size)
	case b.gateway == nil || !hasAddresses(r.Key, r.Version):
		*out = r.appendHead(*out, size)
		err = b.relayUnchanged(client, out, size)
	case r.Key == keyMetadata || r.Key == keyDescribeCluster:
		err = b.relayBrokers(r, client, out, size)
	case size <= maxRewritten:
		err = b.relayEndpoints(r, client, out, size)
	default:
		err = b.streamEndpoints(r, client, out, size)
	}
	if err != nil {
		return relayError(err)
	}
	b.readNext()
	return nil
}

// relayError returns ErrBroker or wire.ErrMismatch if the broker caused an error, and a wire.WriteError if the client
// did.
func relayError(err error) error {
	if _, ok := errors.AsType[*wire.WriteError](err); ok || errors.Is(err, wire.ErrMismatch) {
		return err
	}
	return brokerError(err)
}

// appendHead appends the length and the header of a response whose body has size bytes.
func (r *Response) appendHead(out []byte, size int) []byte {
	out = binary.BigEndian.AppendUint32(out, uint32(size+4))
	return binary.BigEndian.AppendUint32(out, uint32(r.CorrelationID))
}

// relayUnchanged passes the next size bytes from the broker to the client.
func (b *BrokerConn) relayUnchanged(client net.Conn, out *[]byte, size int) error {
	if size <= maxGathered {
		body, err := b.in.Peek(size)
		*out = append(*out, body...)
		b.in.Discard(len(body))
		return err
	}
	err := b.in.StreamTo(client, *out, size)
	*out = (*out)[:0]
	return err
}

// relayBrokers relays a response that has the brokers' addresses near its start.
func (b *BrokerConn) relayBrokers(r Response, client net.Conn, out *[]byte, size int) error {
	w := &wire.Walker{In: &b.in, Left: size}
	start := len(*out)
	a := b.addresses(client)
	a.extra = r.ExtraBrokers
	*out = r.appendHead(*out, 0)
	if r.Key == keyMetadata {
		*out = a.appendMetadata(r.Version, w, *out)
	} else {
		*out = a.appendCluster(r.Version, w, *out)
	}
	if w.Err != nil {
		return w.Err
	}
	rest := size - w.Pos
	binary.BigEndian.PutUint32((*out)[start:], uint32(len(*out)-start-4+rest))
	b.in.Discard(w.Pos)
	return b.relayUnchanged(client, out, rest)
}

// relayEndpoints relays a short response that has the brokers' addresses at its end.
func (b *BrokerConn) relayEndpoints(r Response, client net.Conn, out *[]byte, size int) error {
	w := &wire.Walker{In: &b.in, Left: size}
	if _, err := b.in.Peek(size); err != nil {
		return err
	}
	skipToTail(r.Key, r.Version, w)
	if w.Err != nil {
		return w.Err
	}
	start, tailStart := len(*out), w.Pos
	t := b.addresses(client).rewriteTail(r.Key, w)
	if w.Err != nil {
		return w.Err
	}
	*out = r.appendHead(*out, 0)
	if t.isEmpty() {
		*out = append(*out, w.Walked()...)
	} else {
		*out = t.appendTo(append(*out, w.Walked()[:tailStart]...))
	}
	binary.BigEndian.PutUint32((*out)[start:], uint32(len(*out)-start-4))
	b.in.Discard(size)
	return nil
}

// streamEndpoints does the same as relayEndpoints for a long response. The rewritten response must have the same length as the
// original, because the client gets the length before kcoord has read the addresses.
func (b *BrokerConn) streamEndpoints(r Response, client net.Conn, out *[]byte, size int) error {
	w := &wire.Walker{In: &b.in, Left: size, Out: client, Lead: r.appendHead(*out, size), ChunkSize: chunkSize}
	skipToTail(r.Key, r.Version, w)
	if w.Err == nil {
		w.Flush(w.Pos)
	}
	if w.Lead == nil {
		*out = (*out)[:0]
	}
	w.Out = nil
	t := b.addresses(client).rewriteTail(r.Key, w)
	if w.Err != nil {
		return w.Err
	}
	end := w.Walked()
	if !t.isEmpty() {
		end = t.fit(w.Left)
	}
	*out = append(*out, end...)
	b.in.Discard(w.Left)
	return nil
}
