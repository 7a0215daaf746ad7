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
	"github.com/kcoord/kcoord/api/kafka/internal/workarounds"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/clients"
	"github.com/kcoord/kcoord/internal/net/clienthost"
	"github.com/kcoord/kcoord/internal/net/shortio"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/peer/nodekey"
)

// conn is the connection of one client. Up to three goroutines work on it:
//
//   - The reader (serve) reads the requests and passes them to their handlers. These run on a large stack that is
//     borrowed from a pool (see package stacks).
//   - The writer (write) sends the responses in the order of the requests. It runs only while responses are ready.
//   - BrokerConn.ReadResponses reads the broker's responses. It starts when the first request is forwarded. If
//     no earlier response is pending, it runs the writer itself.
type conn struct {
	srv      *Server
	nc       net.Conn
	socket   *net.TCPConn   // the socket below nc's TLS; nil for a relayed request
	port     *port          // the port that the client has connected to
	number   uint64         // later connections have higher numbers
	remote   string         // host:port
	host     string         // in Kafka's format: "/127.0.0.1"
	in       wire.Reader    // used by the reader
	out      shortio.Socket // used by the goroutine that is writing
	activity atomic.Uint64  // counts reads and writes
	lastSeen activity       // used by Server.sweep

	// Strings from the latest requests. Most requests repeat them, so they need not be copied again.
	clientID string
	recent   call.Recent

	oldBatches   legacy.Cache // used by the reader
	controlledID string       // the transactional id of the latest control request, such as InitProducerId or EndTxn; used by the reader

	loginCluster atomic.Pointer[string] // the broker's cluster id, if a SASL login has shown it

	software       upstream.Software // from the client's ApiVersions request; used by the reader
	needsCheck     bool              // the broker's identity must be checked after the login; used by the reader
	expectedNode   int32             // the node id in the client's ApiVersions request, possibly a made-up id from aliasID; used by the reader
	responsesEnded chan error        // gets the result of readResponses
	keepAliveIsDue atomic.Bool       // a timer will call keepAlive
	keepAliveTimer atomic.Pointer[time.Timer]
	keptAliveAt    time.Time // when keepAlive last ran, or else the time of the first dial; keepAliveIsDue guards it like a lock

	isSpare        bool         // the connection is beyond the limits for clients (see takeSpare); used by the reader
	peerKind       atomic.Int32 // see notePeer
	isProvenBroker atomic.Bool  // see checkIsBroker

	workarounds workarounds.Conn
	isWoken     atomic.Bool // kcoord has closed the connection, or its sending half, because the client seemed to hang; see wake

	certificate *x509.Certificate   // the client's verified certificate, or nil
	session     *access.Session     // nil on a listener without SASL
	rights      access.Cache        // used by the reader
	hostLimits  hostLimits          // used by the reader
	principal   string              // empty until an audit line or the history needs it; used by the reader
	sender      *group.Sender       // nil until Sender is called; used by the reader
	hasFetched  bool                // the client has fetched offsets; used by the reader
	nodeKey     nodekey.Fingerprint // empty unless another kcoord has opened the connection; used by the reader
	saslErr     error               // ends the connection after the response that reports it; used by the reader

	role         *Role    // this node's role for the current request; used by the reader
	predatesTerm bool     // this node's role has changed since it accepted the connection; used by the reader
	isRelayed    bool     // this conn stands for a client that is connected to a follower
	origin       *origin  // set only if a follower relays the whole connection, rather than a single request that it has authorized
	relaying     relaying // used if this node is a follower that relays the requests to the leader

	// reading is held by the reader while it handles a request or ends the connection. Any other goroutine that holds this lock
	// may send a request to the broker in the reader's place.
	reading sync.Mutex

	mu        sync.Mutex
	changed   sync.Cond         // wakes the reader
	calls     []*slot           // the calls in flight, in the order of their requests
	forwarded int               // number of calls that the broker has not answered
	weight    int               // sum of the weights of all calls; see windowBytes
	handling  *slot             // the call whose handler is running; only the reader may use it
	writing   bool              // whether a goroutine is writing responses; there is never a second one
	writer    func()            // c.runWriter, bound once, because a go statement with the method would allocate
	passing   bool              // the running handler waits for the broker; see conn.Forward
	draining  bool              // the server shuts down
	brokerErr error             // why the connection to the broker has ended
	closeErr  error             // why the connection was closed
	done      chan struct{}     // closed together with the connection
	broker    *proxy.BrokerConn // nil until a request is forwarded
	greeting  upstream.Greeting // the result of the first ApiVersions request to the broker; zero if the broker runs inside kcoord
	client    clients.Connected // only the reader changes it
}

func newConn(s *Server, nc net.Conn, p *port) *conn {
	c := &conn{srv: s, nc: nc, port: p, remote: nc.RemoteAddr().String(), done: make(chan struct{}), software: unknownSoftware}
	c.host = clienthost.Of(nc.RemoteAddr())
	c.workarounds = s.workarounds.NewConn()
	c.socket, _ = nc.(*net.TCPConn)
	limitUnsent(c.socket, maxUnsent)
	c.changed.L, c.writer = &c.mu, c.runWriter
	c.role = s.latestRole()
	return c
}

// runReader is the goroutine of the reader.
func (c *conn) runReader() {
	err := panics.Try(c.serve)
	c.guard(func() { c.finish(err) })
	if c.isWoken.Load() && !errors.Is(err, panics.ErrRecovered) { // conn.wake has ended the connection on purpose, so any error except a panic is only a consequence of that
		err = errWake
	}
	c.guard(func() { c.srv.removeConn(c, err) })
}

// guard runs work, and closes the connection if it panics.
func (c *conn) guard(work func()) {
	if err := panics.Catch(work); err != nil {
		c.close(err)
	}
}

// Abort implements call.Conn.
func (c *conn) Abort(err error) { c.close(err) }

// serve reads requests until the connection ends.
func (c *conn) serve() error {
	c.awaitNumber()
	defer c.relaying.close()
	if err := c.secure(); err != nil {
		return err
	}
	c.in.Src, c.in.Activity, c.in.Memory = c.nc, &c.activity, c.srv.memory.buffers
	var n int // the size of the current request
	request := func() error { return c.request(n) }
	for {
		if err := cmp.Or(c.saslErr, c.endError(), c.checkQueued()); err != nil {
			return err
		}
		if err := c.readRawTokens(); err != nil {
			return c.readError(err, 0)
		}
		var err error
		if n, err = c.nextFrame(); err != nil {
			return c.readError(err, n)
		}
		if err := c.srv.stacks.Try(request); err != nil {
			return c.readError(err, n)
		}
		if err := c.checkRefusals(); err != nil {
			return err
		}
	}
}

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

// own reads a request of n bytes that kcoord handles itself, and passes it to its handler.
func (c *conn) own(a *call.API, h *wire.Header, n int) error {
	b, err := c.gather(a, h, n)
	if err != nil {
		return err
	}
	c.setClientID(h.ClientID)
	if isDirect, err := c.isForBrokerItself(a, h.Version, b[h.Size:]); err != nil {
		return err
	} else if isDirect {
		return c.forward(a, h, n, false, nil)
	}
	elements := 0
	if n > freeElements && h.Version <= a.Max { // a request of at most freeElements bytes cannot have more than freeElements array elements
		var ok bool
		if elements, ok = wire.Validate(a.Key.Int16(), h.Version, h.Version >= a.Flexible, b[h.Size:]); !ok || (elements > freeElements && c.isStranger()) {
			return wire.ErrMalformed
		}
	}
	weight := n
	if !a.Pipelined {
		weight = windowBytes
	}
	k, err := c.begin(a, h, weight, false)
	if err != nil {
		return err
	}
	c.noteBody(k, b[h.Size:])
	if a.Key == kmsg.OffsetFetch && !c.isRelayed { // waitingFetch must see the client's later requests, and for a relayed request only the follower sees them
		return c.handle(k, waitingFetch{k, h.Size, n}.handle, b[h.Size:], n, elements)
	}
	return c.handle(k, c.handlerOf(a, b[:n]), b[h.Size:], n, elements)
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
	c.filterResponse(k)
	c.in.Discard(n)
	c.noteNextRequest()
	c.handled(k)
	c.scheduleKeepAlive()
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
	limitUnsent(c.socket, kernelsLimit)
	c.limitWriteTime()
	for _, k := range c.calls {
		if k.API.Parks && !k.forwarded && !k.ready && k != c.handling {
			k.abandon()
		}
	}
	if (c.isTranslating() && c.handling.API.Polls) || (c.passing && c.handling.API.Parks) {
		c.broker.Close()
	}
	_ = c.nc.SetReadDeadline(time.Unix(1, 0)) // fails only if the connection is closed
	c.changed.Signal()
}

const (
	// maxUnsent limits the unsent bytes in a client's socket, to about the default size of a broker's send buffer. Without this
	// limit, Linux keeps up to 4 MiB for a client that stops reading, and a cgroup counts that memory.
	maxUnsent = 128 << 10
	// kernelsLimit replaces maxUnsent for writes that have a deadline. It makes the kernel's own limit apply. More responses then
	// fit into the socket, so these writes need not wait for the client.
	kernelsLimit = 0
)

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
	defer c.loseWrites()
	if errors.Is(err, panics.ErrRecovered) {
		c.close(err) // after a panic, the current call may never get a response, so do not wait for it
	}
	c.reading.Lock()
	defer c.reading.Unlock()
	c.flushed()
	c.close(err)
	c.flushed()
	if timer := c.keepAliveTimer.Load(); timer != nil { // a pending timer would keep the connection in memory for minutes
		timer.Stop()
	}
	if c.session != nil {
		c.session.Close()
	}
	if c.broker != nil && <-c.responsesEnded == nil { // if readResponses has panicked, do not release its read buffer for reuse
		c.broker.Wait()
	}
	c.in.Release()
	c.oldBatches.Clear()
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
	if c.broker != nil {
		defer c.broker.Close()
	}
	if closeReasonOf(err).isRetriable && c.workarounds.ShouldReset() {
		c.reset()
	}
	c.nc.Close()
}

// reset ends the client's connection with a TCP reset.
func (c *conn) reset() {
	if c.socket != nil && c.socket.SetLinger(0) == nil {
		_ = c.socket.Close() // fails only if the connection is closed
	}
}

// isWaiting reports whether the client waits for a response of kcoord. Waiting for the broker does not count, because
// the broker closes idle connections itself.
func (c *conn) isWaiting() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls) > 0 && !c.calls[0].ready && !c.calls[0].forwarded && !c.isTranslating() && !c.passing
}

// activity is what conn.isIdle remembers between its calls: the value of the counter conn.activity, and the time when the
// connection was last known to be in use.
type activity struct {
	count uint64
	at    time.Time
}

// isIdle reports whether nothing was read or written for maxIdle.
func (c *conn) isIdle(now time.Time, maxIdle time.Duration) bool {
	if count := c.activity.Load(); count != c.lastSeen.count || c.lastSeen.at.IsZero() || c.isWaiting() {
		c.lastSeen = activity{count, now}
	}
	return now.Sub(c.lastSeen.at) >= maxIdle
}

// Context returns a context that ends when the server stops waiting for connections.
func (c *conn) Context() context.Context { return c.srv.ctx }

// Recent implements call.Conn.
func (c *conn) Recent() *call.Recent { return &c.recent }

// GroupClient implements call.Client.
func (c *conn) GroupClient() group.Client { return group.Client{ID: c.clientID, Host: c.host} }
