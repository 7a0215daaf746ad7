package kafka

import (
	"cmp"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/api/kafka/internal/legacy"
	"github.com/kcoord/kcoord/api/kafka/internal/workarounds"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/model/clients"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/peer/nodekey"
)

// directConn is the connection of a client that has connected to this node. It has the client's socket, and the client's own
// connection to the broker.
//
// It has a third goroutine: BrokerConn.ReadResponses reads the broker's responses. That goroutine starts when the first request is
// forwarded. If no earlier response is pending, it runs the writer itself.
type directConn struct {
	conn
	socket   *net.TCPConn // the socket below nc's TLS
	lastSeen activity     // used by Server.sweep

	workarounds workarounds.Conn
	isWoken     atomic.Bool // kcoord has closed the connection, or its sending half, because the client seemed to hang; see wake

	loginCluster   atomic.Pointer[string] // the broker's cluster id, if a SASL login has shown it
	responsesEnded chan error             // gets the result of readResponses
	keepAliveIsDue atomic.Bool            // a timer will call keepAlive
	keepAliveTimer atomic.Pointer[time.Timer]
	keptAliveAt    time.Time // when keepAlive last ran, or else the time of the first dial; keepAliveIsDue guards it like a lock

	// The reader uses these fields.
	software     upstream.Software // from the client's ApiVersions request
	expectedNode int32             // the node id in the client's ApiVersions request, possibly a made-up id from aliasID
	needsCheck   bool              // the broker's identity must be checked after the login
	isSpare      bool              // the connection is beyond the limits for clients; see takeSpare
	saslErr      error             // ends the connection after the response that reports it
	hostLimits   hostLimits
	nodeKey      nodekey.Fingerprint // empty unless another kcoord has opened the connection
	oldBatches   legacy.Cache
	relaying     relaying // used if this node is a follower that relays the requests to the leader

	// conn.mu guards these fields.
	passing  bool              // the running handler waits for the broker; see Forward
	broker   *proxy.BrokerConn // nil until a request is forwarded
	greeting upstream.Greeting // the result of the first ApiVersions request to the broker; zero if the broker runs inside kcoord
	client   clients.Connected // only the reader changes it
}

func newDirectConn(s *Server, nc net.Conn, p *port) *directConn {
	c := &directConn{software: unknownSoftware, workarounds: s.workarounds.NewConn()}
	c.init(s, c, nc, p, s.latestRole())
	c.socket, _ = nc.(*net.TCPConn)
	limitUnsent(c.socket, maxUnsent)
	return c
}

// runReader is the goroutine of the reader.
func (c *directConn) runReader() {
	err := panics.Try(c.serve)
	c.guard(func() { c.end(err) })
	if c.isWoken.Load() && !errors.Is(err, panics.ErrRecovered) { // wake has ended the connection on purpose, so any error except a panic is only a consequence of that
		err = errWake
	}
	c.guard(func() { c.srv.removeDirect(c, err) })
}

// serve reads requests until the connection ends.
func (c *directConn) serve() error {
	c.awaitNumber()
	defer c.relaying.close()
	if err := c.secure(); err != nil {
		return err
	}
	c.in.Src = c.nc
	var n int // the size of the current request
	var idleClose *time.Timer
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
		if idleClose != nil {
			idleClose.Stop()
		}
		if err := c.srv.stacks.Try(request); err != nil {
			return c.readError(err, n)
		}
		if err := c.checkRefusals(); err != nil {
			return err
		}
		idleClose = c.closeIfIdle()
	}
}

// end is like conn.finish, but also ends the client's connection to the broker.
func (c *directConn) end(err error) {
	defer c.loseWrites()
	c.finish(err)
	c.reading.Lock()
	defer c.reading.Unlock()
	if timer := c.keepAliveTimer.Load(); timer != nil { // a pending timer would keep the connection in memory for minutes
		timer.Stop()
	}
	if c.session != nil {
		c.session.Close()
	}
	if c.broker != nil && <-c.responsesEnded == nil { // if readResponses has panicked, do not release its read buffer for reuse
		c.broker.Wait()
	}
	c.oldBatches.Clear()
}

func (c *directConn) noteHandled(k *slot) {
	c.filterResponse(k)
	c.noteNextRequest()
	c.scheduleKeepAlive()
}

func (c *directConn) appendResponse(k *slot, buf *[]byte) bool {
	c.noteResponse(k)
	if k.forwarded {
		return c.relay(k, buf)
	}
	k.appendResponse(buf)
	return true
}

func (c *directConn) endWaits() {
	limitUnsent(c.socket, kernelsLimit)
	if (c.isTranslating() && c.handling.API.Polls) || (c.passing && c.handling.API.Parks) {
		c.broker.Close()
	}
}

func (c *directConn) closeSockets(cause error) {
	if c.broker != nil {
		defer c.broker.Close()
	}
	if closeReasonOf(cause).isRetriable && c.workarounds.ShouldReset() {
		c.reset()
	}
	c.nc.Close()
}

// reset ends the client's connection with a TCP reset.
func (c *directConn) reset() {
	if c.socket != nil && c.socket.SetLinger(0) == nil {
		_ = c.socket.Close() // fails only if the connection is closed
	}
}

const (
	// maxUnsent limits the unsent bytes in a client's socket, to about the default size of a broker's send buffer. Without this
	// limit, Linux keeps up to 4 MiB for a client that stops reading, and a cgroup counts that memory.
	maxUnsent = 128 << 10
	// kernelsLimit replaces maxUnsent for writes that have a deadline. It makes the kernel's own limit apply. More responses then
	// fit into the socket, so these writes need not wait for the client.
	kernelsLimit = 0
)

// isWaiting reports whether the client waits for a response of kcoord. Waiting for the broker does not count, because
// the broker closes idle connections itself.
func (c *directConn) isWaiting() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls) > 0 && !c.calls[0].ready && !c.calls[0].forwarded && !c.isTranslating() && !c.passing
}

// activity is what directConn.isIdle remembers between its calls: the value of the counter conn.activity, and the time when the
// connection was last known to be in use.
type activity struct {
	count uint64
	at    time.Time
}

// isIdle reports whether nothing was read or written for maxIdle.
func (c *directConn) isIdle(now time.Time, maxIdle time.Duration) bool {
	if count := c.activity.Load(); count != c.lastSeen.count || c.lastSeen.at.IsZero() || c.isWaiting() {
		c.lastSeen = activity{count, now}
	}
	return now.Sub(c.lastSeen.at) >= maxIdle
}
