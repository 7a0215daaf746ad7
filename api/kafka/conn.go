package kafka

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/hostacl"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/legacy"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/net/clienthost"
	"github.com/kcoord/kcoord/internal/net/shortio"
	"github.com/kcoord/kcoord/internal/panics"
)

// conn has what the two kinds of connection share: the requests in flight, and the identity of the client. A directConn has the
// client's socket, and a relayedConn stands for a client of a follower. Two goroutines work on a conn:
//
//   - The reader reads the requests and passes them to their handlers. These run on a large stack that is borrowed from a pool
//     (see package stacks).
//   - The writer (write) sends the responses in the order of the requests. It runs only while responses are ready.
type conn struct {
	srv      *Server
	kind     kind // the directConn or relayedConn that embeds this conn
	nc       net.Conn
	port     *port          // the port that the client has connected to; a relayedConn has an empty one
	number   uint64         // later connections have higher numbers
	remote   string         // host:port
	host     string         // in Kafka's format: "/127.0.0.1"
	in       wire.Reader    // used by the reader
	out      shortio.Socket // used by the goroutine that is writing
	activity atomic.Uint64  // counts reads and writes

	peerKind       atomic.Int32 // see notePeer
	isProvenBroker atomic.Bool  // see checkIsBroker

	// Strings from the latest requests. Most requests repeat them, so they need not be copied again.
	clientID string
	recent   call.Recent

	certificate *x509.Certificate // the client's verified certificate, or nil
	session     *access.Session   // nil unless the client has connected to a listener of this node that has SASL

	// The reader uses these fields.
	rights       access.Cache
	principal    string        // empty until an audit line or the history needs it
	sender       *group.Sender // nil until Sender is called
	hasFetched   bool          // the client has fetched offsets
	controlledID string        // the transactional id of the latest control request, such as InitProducerId or EndTxn
	role         *Role         // this node's role for the current request
	predatesTerm bool          // this node's role has changed since it accepted the connection

	// reading is held by the reader while it handles a request or ends the connection. Any other goroutine that holds this lock
	// may send a request to the broker in the reader's place.
	reading sync.Mutex

	mu        sync.Mutex
	changed   sync.Cond     // wakes the reader
	calls     []*slot       // the calls in flight, in the order of their requests
	forwarded int           // number of calls that the broker has not answered
	weight    int           // sum of the weights of all calls; see windowBytes
	handling  *slot         // the call whose handler is running; only the reader may use it
	writing   bool          // whether a goroutine is writing responses; there is never a second one
	writer    func()        // c.runWriter, bound once, because a go statement with the method would allocate
	draining  bool          // the server shuts down
	brokerErr error         // why the connection to the broker has ended
	closeErr  error         // why the connection was closed
	done      chan struct{} // closed together with the connection
}

// kind is a *directConn or a *relayedConn. Handlers see it as a call.Conn, and need not know which of the two it is.
type kind interface {
	call.Conn

	// ignoresACLs reports whether the operator has turned authorization off, even if the brokers have an authorizer.
	ignoresACLs() bool
	// isGuarded reports whether kcoord refuses late transactional requests from this client's older connections. That is stricter
	// than Kafka, so it suits only some clients: a producer must use one connection at a time, and must retry a request whose
	// connection is closed.
	isGuarded() bool
	// askedBroker returns the broker to whose sidecar the client has sent a request, or -1 if that does not matter for the API.
	askedBroker(key kmsg.Key) int32

	// noteHandled runs on the reader after the handler of k has returned, and before the response is written.
	noteHandled(k *slot)
	// appendResponse appends the response of k to buf. It returns false if the connection is closed.
	appendResponse(k *slot, buf *[]byte) bool
	// endWaits ends the waits that would delay a shutdown. REQUIRES mu.
	endWaits()
	// closeSockets closes nc and the connection's other sockets. REQUIRES mu.
	closeSockets(cause error)
}

// init prepares the conn that k embeds.
func (c *conn) init(s *Server, k kind, nc net.Conn, p *port, role *Role) {
	c.srv, c.kind, c.nc, c.port, c.role = s, k, nc, p, role
	c.remote, c.host = nc.RemoteAddr().String(), clienthost.Of(nc.RemoteAddr())
	c.in.Src, c.in.Activity, c.in.Memory = nc, &c.activity, s.memory.buffers
	c.changed.L, c.writer, c.done = &c.mu, c.runWriter, make(chan struct{})
}

// guard runs work, and closes the connection if it panics.
func (c *conn) guard(work func()) {
	if err := panics.Catch(work); err != nil {
		c.close(err)
	}
}

// Abort implements call.Conn.
func (c *conn) Abort(err error) { c.close(err) }

// readError returns why the connection ends after an error. The argument size is the size of the request that failed.
func (c *conn) readError(err error, size int) error {
	switch {
	case errors.Is(err, wire.ErrNegativeSize), errors.Is(err, wire.ErrTooLarge), errors.Is(err, wire.ErrMemory), errors.Is(err, wire.ErrMalformed),
		errors.Is(err, errVersion), errors.Is(err, errUnknownAPI), errors.Is(err, errRefused), errors.Is(err, errDenied), errors.Is(err, legacy.ErrRefused),
		errors.Is(err, errOtherKcoord):
		return &badRequest{err, size}
	case errors.Is(err, access.ErrAuthentication), errors.Is(err, access.ErrExpired), errors.Is(err, access.ErrUndecided), errors.Is(err, panics.ErrRecovered),
		errors.Is(err, hostacl.ErrRefused), errors.Is(err, hostacl.ErrUnknown):
		return err
	}
	if cause := c.endError(); cause != nil { // err is only a consequence of this cause
		return cause
	}
	if errors.Is(err, proxy.ErrBroker) || errors.Is(err, wire.ErrMismatch) || errors.Is(err, errSockets) || errors.Is(err, errOtherSession) || errors.Is(err, errNotRelayed) ||
		errors.Is(err, errMoved) || errors.Is(err, errLimit) {
		return err
	}
	return errors.Join(errClientGone, err)
}

// badRequest is the error for a request that kcoord cannot handle. It ends the connection.
type badRequest struct {
	error
	size int
}

func (e *badRequest) Unwrap() error { return e.error }

// readHeader reads the header of a request of n bytes, without its tagged fields.
func (c *conn) readHeader(h *wire.Header, n int) error {
	if n < wire.MinHeaderSize {
		return wire.ErrMalformed
	}
	b, err := c.in.Peek(wire.MinHeaderSize)
	if err != nil {
		return err
	}
	if h.Parse(b) > n {
		return wire.ErrMalformed
	}
	return nil
}

// gather reads a whole request and the tagged fields of its header.
func (c *conn) gather(a *call.API, h *wire.Header, n int) ([]byte, error) {
	b, err := c.in.Peek(n)
	if err != nil {
		return nil, err
	}
	if c.session != nil { // the session may have expired since the header arrived
		if err := c.session.Admit(h.Key); err != nil {
			return nil, err
		}
	}
	h.Parse(b) // again, because the buffer may have moved
	if h.Version >= a.Flexible && h.Version <= a.Max {
		if whole, err := h.ParseTags(b); err != nil || !whole {
			return nil, wire.ErrMalformed
		}
	}
	return b, nil
}

// beginOwn checks the body of a request of n bytes that kcoord handles itself, and gives the request its place in the order of
// responses. It also returns the number of its array elements, or 0 for a small request.
func (c *conn) beginOwn(a *call.API, h *wire.Header, body []byte, n int) (k *slot, elements int, err error) {
	if n > freeElements && h.Version <= a.Max { // a request of at most freeElements bytes cannot have more than freeElements array elements
		var ok bool
		if elements, ok = wire.Validate(a.Key.Int16(), h.Version, h.Version >= a.Flexible, body); !ok || (elements > freeElements && c.isStranger()) {
			return nil, 0, wire.ErrMalformed
		}
	}
	weight := n
	if !a.Pipelined {
		weight = windowBytes
	}
	k, err = c.begin(a, h, weight, false)
	return k, elements, err
}

// handle runs the handler of a call. Its request has n bytes.
func (c *conn) handle(k *slot, handler call.Handler, body []byte, n, elements int) error {
	a := k.API
	release, err := c.reserveMemory(elements)
	if release != nil {
		defer release()
	}
	if err == nil {
		c.srv.m.request(a.Key, k.Version, n)
		err = handler(&k.Call, body)
	}
	if err != nil {
		c.withdraw(k)
		return err
	}
	c.in.Discard(n)
	c.kind.noteHandled(k)
	c.handled(k)
	switch {
	case release != nil: // wait until the response is written, because returning releases the reserved memory
		c.flushed()
	case !a.Pipelined:
		return c.await(k)
	}
	return nil
}

// drain closes the connection once the requests in flight are answered. Parked requests, such as a waiting JoinGroup, get an
// error at once, and the client sends them again when it has found the next coordinator. drain skips a call whose handler is
// still running, and leaves it to conn.handled. A Fetch that waits for records gets no response.
func (c *conn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.draining = true
	c.limitWriteTime()
	for _, k := range c.calls {
		if k.API.Parks && !k.forwarded && !k.ready && k != c.handling {
			k.abandon()
		}
	}
	c.kind.endWaits()
	_ = c.nc.SetReadDeadline(time.Unix(1, 0)) // fails only if the connection is closed
	c.changed.Signal()
}

// maxLastWrite is how long a client may take to read a response while the server shuts down.
const maxLastWrite = 200 * time.Millisecond

// limitWriteTime limits the time of the next write if the server shuts down. REQUIRES mu.
func (c *conn) limitWriteTime() {
	if c.draining {
		_ = c.nc.SetWriteDeadline(time.Now().Add(maxLastWrite)) // fails only if the connection is closed
	}
}

// endError returns why the connection accepts no more requests, or nil if it still accepts them.
func (c *conn) endError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining {
		return cmp.Or(c.closeErr, errDrained)
	}
	return cmp.Or(c.closeErr, c.brokerErr)
}

// closeError returns why the connection was closed, or nil.
func (c *conn) closeError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closeErr
}

// finish closes the connection after the requests in flight were answered. Kafka does the same, because it handles one
// request after the other. A client that has closed only its sending half still reads the responses.
func (c *conn) finish(err error) {
	if errors.Is(err, panics.ErrRecovered) {
		c.close(err) // after a panic, the current call may never get a response, so do not wait for it
	}
	c.reading.Lock()
	defer c.reading.Unlock()
	c.flushed()
	c.close(err)
	c.flushed()
	c.in.Release()
}

// close closes the connection at once.
func (c *conn) close(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeErr != nil {
		return
	}
	c.closeErr = err
	close(c.done)
	c.changed.Broadcast()
	c.kind.closeSockets(err)
}

// Context returns a context that ends when the server stops waiting for connections.
func (c *conn) Context() context.Context { return c.srv.ctx }

// Recent implements call.Conn.
func (c *conn) Recent() *call.Recent { return &c.recent }

// GroupClient implements call.Client.
func (c *conn) GroupClient() group.Client { return group.Client{ID: c.clientID, Host: c.host} }
