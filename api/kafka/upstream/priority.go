package upstream

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/internal/exchange"
	"github.com/kcoord/kcoord/api/internal/liveness"
	"github.com/kcoord/kcoord/internal/clienthost"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// clientPause is how long new connections of clients wait after a broker has refused an essential connection. All
	// users of essential connections try again within this time.
	clientPause = 2 * time.Second
	// maxRefusals is the number of refusals in a row to which kcoord reacts. If they continue, the cause is not a limit
	// that clients of this kcoord have reached.
	maxRefusals = 20
	// refusalAge is the time after which earlier refusals no longer count.
	refusalAge = 30 * time.Second
	// maxWitnesses is the number of clients' connections on which kcoord checks that the broker is alive.
	maxWitnesses = 16
)

// The context of a dial has one of these keys unless the connection is a client's. The value tells whether the connection is
// essential: then it has priority over those of clients.
type (
	ownKey     struct{} // for a link of this kcoord
	sidecarKey struct{} // for the forwarded requests of another sidecar
)

// ClientContext returns the context for the dial of a client's connection. The markers of other sidecars arrive like
// the requests of clients, so their connections are essential too. Any client can claim kcoord's software name, so it
// must also come from the address of a sidecar.
func (b *Broker) ClientContext(ctx context.Context, from net.Addr, software Software) context.Context {
	if software.Name == SoftwareName {
		if _, isSidecar := b.sidecars.Load(clienthost.Of(from)); isSidecar {
			return context.WithValue(ctx, sidecarKey{}, true)
		}
	}
	return ctx
}

// prioritize replaces the dial functions with ones that give essential connections priority. See the package comment.
func (o *Options) prioritize() {
	var gates sync.Map // by address; the broker behind a sidecar has one gate for all its listeners
	dial, dialTo, addr, timeout, log, isGateway := o.Dial, o.DialTo, o.Addr, o.Timeout, o.Log, len(o.Seeds) > 0
	gateOf := func(addr string) *gate {
		g, _ := gates.LoadOrStore(addr, &gate{addr: addr, timeout: timeout, log: log, clients: map[*gatedConn]struct{}{}})
		return g.(*gate)
	}
	o.Dial = func(ctx context.Context) (net.Conn, error) { return gateOf(addr).dial(ctx, dial) }
	o.DialTo = func(ctx context.Context, to string) (net.Conn, error) {
		broker := addr
		if isGateway || ctx.Value(ownKey{}) != nil {
			broker = to
		}
		return gateOf(broker).dial(ctx, func(ctx context.Context) (net.Conn, error) { return dialTo(ctx, to) })
	}
}

// gate tracks the connections to one broker.
type gate struct {
	addr    string
	timeout time.Duration
	log     zerolog.Logger

	mu              sync.Mutex
	clients         map[*gatedConn]struct{} // the open connections that are not essential
	evidence        liveness.Evidence
	refusals        int // since an essential connection was accepted
	refusedAt       time.Time
	silenceLoggedAt time.Time
}

func (g *gate) dial(ctx context.Context, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	c := &gatedConn{gate: g, isEssential: ctx.Value(ownKey{}) == true || ctx.Value(sidecarKey{}) == true}
	c.OnAnswer = g.answered
	if c.isEssential {
		c.wasSuspected = g.suspectsLimit()
	} else if err := g.awaitPause(ctx); err != nil {
		return nil, err
	}
	c.dialed = time.Now()
	nc, err := dial(ctx)
	if err != nil {
		c.failed(err) // the dial times out if the broker's backlog is full
		return nil, err
	}
	c.Conn = nc
	socket, isSocket := nc.(*net.TCPConn)
	if isSocket {
		c.Conn = c.CloseWhenSilent(socket, g.logSilence)
	}
	if !c.isEssential {
		g.mu.Lock()
		g.clients[c] = struct{}{}
		g.mu.Unlock()
	}
	if isSocket {
		return &gatedSocket{socket, &c.Witness, c}, nil
	}
	return c, nil
}

// logSilence logs one line for the many connections that end together.
func (g *gate) logSilence() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.silenceLoggedAt) >= time.Minute {
		g.silenceLoggedAt = time.Now()
		g.log.Warn().Str("broker", g.addr).Msg("closing the connections on which the broker's host acknowledges nothing: check that host and the network")
	}
}

// suspectsLimit is also true right after a refusal, because each essential link needs its own place.
func (g *gate) suspectsLimit() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.evidence.SuspectsLimit() || time.Since(g.refusedAt) < clientPause
}

// answered is called when the broker has answered a request. A late answer does not count, because new connections to a
// slow broker time out without any limit.
func (g *gate) answered(sent time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(sent) < g.timeout/2 {
		g.evidence.Answered(sent)
	}
}

// accepted is called when the broker has answered on a new essential connection.
func (g *gate) accepted() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.evidence.Accepted()
	g.refusals = 0
}

// awaitPause waits until clients may connect.
func (g *gate) awaitPause(ctx context.Context) error {
	for {
		g.mu.Lock()
		left := time.Until(g.refusedAt.Add(clientPause))
		g.mu.Unlock()
		if left <= 0 {
			return nil
		}
		if wait.Sleep(ctx, left) != nil {
			return errPaused
		}
	}
}

var errPaused = errors.New("the broker has reached a limit of connections, and kcoord's own come first: run kcoord check")

// failed is called when an essential connection has ended without an answer.
func (g *gate) failed(c *gatedConn, wasClosed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.evidence.Failed(c.dialed, c.wasSuspected) {
		g.refused(wasClosed)
	}
	left := maxWitnesses
	for client := range g.clients { // each call begins at a random one
		if !client.isAnswered.Load() {
			continue
		}
		client.Ask()
		if left--; left == 0 {
			return
		}
	}
}

// refused makes room for the next essential connection. A broker closes a connection beyond a limit for one IP address,
// and leaves it in the backlog beyond its other limits. The caller holds mu.
func (g *gate) refused(wasClosed bool) {
	isRepeated := time.Since(g.refusedAt) < refusalAge
	if !isRepeated {
		g.refusals = 0
	}
	if g.refusals++; g.refusals > maxRefusals {
		return
	}
	g.refusedAt = time.Now()
	if !isRepeated {
		return // the pause may be enough
	}
	// Close the connection that the broker would have refused if kcoord's had come first. Connections in the backlog
	// would take its place, so close them too.
	var newest *gatedConn
	before := len(g.clients)
	for c := range g.clients {
		switch isAnswered := c.isAnswered.Load(); {
		case !isAnswered && !wasClosed:
			g.evict(c)
		case newest == nil || c.dialed.After(newest.dialed):
			newest = c
		}
	}
	if newest != nil {
		g.evict(newest)
	}
	if closed := before - len(g.clients); closed > 0 {
		g.log.Warn().Str("broker", g.addr).Int("closed", closed).
			Msg("the broker accepts no more connections, so kcoord has closed connections of clients to make room for its own: run kcoord check, and raise the limits that it names")
	}
}

// evict closes a client's connection. The caller holds mu.
func (g *gate) evict(c *gatedConn) {
	delete(g.clients, c)
	c.Conn.Close()
}

// gatedConn is a connection that reports to its gate.
type gatedConn struct {
	net.Conn
	liveness.Witness
	gate         *gate
	dialed       time.Time
	isEssential  bool
	wasSuspected bool // the gate suspected a limit at the dial
	isAnswered   atomic.Bool
}

func (c *gatedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n == 0 {
		c.failed(err)
		return n, err
	}
	if !c.isAnswered.Load() {
		c.isAnswered.Store(true)
		if c.isEssential {
			c.gate.accepted()
		}
	}
	return n, err
}

// failed tells the gate if an error looks like a limit of the broker.
func (c *gatedConn) failed(err error) {
	if err == nil || !c.isEssential || c.isAnswered.Load() {
		return
	}
	// A context that ends closes the connection, and its time may have begun before the dial.
	gaveUp := errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, net.ErrClosed)
	if wasClosed := exchange.WasClosed(err); wasClosed || gaveUp && time.Since(c.dialed) >= c.gate.timeout*9/10 {
		c.gate.failed(c, wasClosed)
	}
}

func (c *gatedConn) Close() error {
	c.gate.mu.Lock()
	delete(c.gate.clients, c)
	c.gate.mu.Unlock()
	return c.Conn.Close()
}

// gatedSocket is a gatedConn that keeps the methods of its socket, so that several buffers need one system call.
type gatedSocket struct {
	*net.TCPConn
	*liveness.Witness
	gated *gatedConn
}

func (s *gatedSocket) Read(b []byte) (int, error) { return s.gated.Read(b) }
func (s *gatedSocket) Close() error               { return s.gated.Close() }

// Socket lets a wire.Reader splice and make raw system calls. The gate only needs to see the reads until the first
// bytes have arrived.
func (s *gatedSocket) Socket() *net.TCPConn { return s.TCPConn }
