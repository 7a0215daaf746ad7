package proxy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/net/recvbuf"
)

// ErrBroker is wrapped by the errors of connections to brokers.
var ErrBroker = errors.New("the broker cannot be reached or has closed the connection")

// brokerError wraps the error of a connection to a broker.
func brokerError(err error) error { return fmt.Errorf("%w: %w", ErrBroker, err) }

// Responses is the interface through which a BrokerConn announces the broker's responses. The client's connection implements it.
// That connection must keep all responses in order, and kcoord's own responses go between those of the broker.
type Responses interface {
	// Arrived is called when the broker has begun to send the next response. The argument size is the length of the frame without
	// its first four bytes. Arrived returns false if correlationID is not the expected one. The client's connection calls Relay
	// when this response is next in order, which may be before Arrived returns.
	Arrived(size, correlationID int32) bool
	// BrokerLost reports that the broker sends no more responses.
	BrokerLost(err error)
}

// BrokerConn is a connection to a broker. The requests of one client are forwarded over it. No other client uses it, so
// requests keep their correlation ids, and a client that does not read its responses delays only itself.
type BrokerConn struct {
	nc      net.Conn
	in      wire.Reader
	buffer  *recvbuf.Buffer // the kernel keeps the rest of a response there while the client does not read
	gateway *Gateway        // if nil, responses keep the brokers' own addresses
	host    string          // the host that the client has connected to; empty until a gateway needs it
	relayed chan struct{}   // signals that a response has been relayed; buffered, because Responses.Arrived may call Relay on the goroutine that receives the signal
	stop    chan struct{}   // closed when the client's connection ends
	stopped chan struct{}   // closed when ReadResponses has returned

	asking  atomic.Bool       // the next response is for Exchange.Ask
	answers chan responseHead // passes that response to Exchange.Ask

	sending sync.Mutex   // held while a request is written
	pingID  atomic.Int32 // correlation id of the request from KeepAlive that is in flight, or 0
}

// NewBrokerConn returns a BrokerConn that uses the connection nc. It increases the counter activity with each read. The
// caller must close the channel stop when the client's connection ends. The socket's receive buffer counts against buffers
// until Close.
func NewBrokerConn(nc net.Conn, gateway *Gateway, buffers *recvbuf.Budget, activity *atomic.Uint64, stop chan struct{}) *BrokerConn {
	b := &BrokerConn{nc: nc, gateway: gateway, relayed: make(chan struct{}, 1), stop: stop, stopped: make(chan struct{})}
	b.answers = make(chan responseHead, 1)
	b.buffer = buffers.Add(upstream.SocketOf(nc))
	b.in.Src, b.in.Activity, b.in.OnRead = nc, activity, b.buffer.NoteRead
	return b
}

// ReadResponses reads the start of each response, and Relay reads the rest. ReadResponses returns when the broker has
// closed the connection, or after Close.
func (b *BrokerConn) ReadResponses(r Responses) {
	defer close(b.stopped)
	for {
		head, err := b.in.Peek(8)
		if err != nil {
			r.BrokerLost(err)
			return
		}
		size, correlationID := int32(binary.BigEndian.Uint32(head)), int32(binary.BigEndian.Uint32(head[4:]))
		b.in.Discard(8)
		if correlationID != 0 && size >= 4 && b.pingID.CompareAndSwap(correlationID, 0) {
			if err := b.in.StreamTo(io.Discard, nil, int(size)-4); err != nil {
				r.BrokerLost(err)
				return
			}
			continue
		}
		if b.asking.CompareAndSwap(true, false) {
			b.answers <- responseHead{size, correlationID}
		} else if !r.Arrived(size, correlationID) {
			r.BrokerLost(wire.ErrMismatch)
			return
		}
		select {
		case <-b.relayed:
		case <-b.stop:
			return
		}
	}
}

// readNext lets ReadResponses continue after a response was read completely.
func (b *BrokerConn) readNext() {
	select {
	case b.relayed <- struct{}{}:
	case <-b.stop:
	}
}

// Forward sends a request of n bytes from a client's reader to the broker without changes.
func (b *BrokerConn) Forward(client *wire.Reader, n int) error {
	b.sending.Lock()
	defer b.sending.Unlock()
	var size [4]byte
	binary.BigEndian.PutUint32(size[:], uint32(n))
	err := client.StreamTo(b.nc, size[:], n)
	if _, ok := errors.AsType[*wire.WriteError](err); ok {
		return brokerError(err)
	}
	return err
}

// Send sends a frame to the broker.
func (b *BrokerConn) Send(frame []byte) error {
	b.sending.Lock()
	defer b.sending.Unlock()
	if _, err := b.nc.Write(frame); err != nil {
		return brokerError(err)
	}
	return nil
}

// KeepAlive sends a request whose response is dropped, so that the broker does not close the connection as idle. Any
// goroutine may call it.
func (b *BrokerConn) KeepAlive(req kmsg.Request, clientID string) {
	if !b.sending.TryLock() {
		return
	}
	defer b.sending.Unlock()
	id := -1 - rand.Int32N(math.MaxInt32) // a negative correlation id does not collide with the client's ids, which count upwards from zero
	if b.pingID.CompareAndSwap(0, id) {
		frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, req, id)
		_, _ = b.nc.Write(frame) // ReadResponses notices a failure
	}
}

// Close closes the connection.
func (b *BrokerConn) Close() {
	b.nc.Close()
	b.buffer.Release()
}

// MoveBuffer makes the socket's receive buffer count against another budget.
func (b *BrokerConn) MoveBuffer(to *recvbuf.Budget) { b.buffer.MoveTo(to) }

// Wait waits until ReadResponses has returned, and releases the read buffer.
func (b *BrokerConn) Wait() {
	<-b.stopped
	b.in.Release()
}

// LocalAddr returns the address from which kcoord has connected to the broker.
func (b *BrokerConn) LocalAddr() net.Addr { return b.nc.LocalAddr() }
