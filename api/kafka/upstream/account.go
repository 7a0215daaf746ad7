package upstream

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/kcoord/kcoord/api/internal/exchange"
	"github.com/kcoord/kcoord/api/internal/liveness"
	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// handshakeTimeout limits a TLS handshake. On a busy broker, the handshake takes much longer than the TCP connect.
const handshakeTimeout = 10 * time.Second

// Handshake starts TLS on a new connection to an address. A nil Handshake means that TLS is not used.
type Handshake func(ctx context.Context, nc net.Conn, addr string) (net.Conn, error)

// run performs the TLS handshake, if there is one, and returns the secured connection. It is the last step of each dial. After a
// failure it closes nc.
func (h Handshake) run(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
	noteDialed(ctx, addr)
	if h == nil {
		return nc, nil
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	secured, err := h(ctx, nc, addr)
	if err == nil {
		if c, ok := secured.(*ssl.Conn); ok {
			return securedConn{c, liveness.UserOf(nc), SocketOf(nc)}, nil
		}
		return secured, nil
	}
	nc.Close()
	switch {
	case ctx.Err() != nil:
		return nil, err
	case exchange.WasClosed(err):
		return nil, loginErrorf("the broker closed the connection during the TLS handshake (%w): check that it runs and that its listener uses TLS, or correct security.protocol", err)
	}
	return nil, &LoginError{err}
}

// securedConn is a TLS connection that still gives access to its socket, and to the liveness.User of that socket.
type securedConn struct {
	*ssl.Conn
	*liveness.User
	socket *net.TCPConn
}

// SocketOf returns the socket of a connection to a broker, even below TLS. It returns nil if the connection has none.
func SocketOf(nc net.Conn) *net.TCPConn {
	switch nc := nc.(type) {
	case securedConn:
		return nc.socket
	case interface{ Socket() *net.TCPConn }:
		return nc.Socket()
	}
	socket, _ := nc.(*net.TCPConn)
	return socket
}

// Account is the identity of kcoord's own connections. The zero value means PLAINTEXT.
type Account struct {
	TLS  Handshake
	SASL sasl.Mechanism // nil: no login
	// SpellKeys rewrites a message about a failed login, so that it names the settings as the user writes them. It may be nil.
	SpellKeys func(message string) string
	// Guard checks which local user listens at an address before kcoord sends anything there. A Broker that has this Account also
	// applies the check to the connections that it opens for clients.
	Guard Guard
	// Shared is set only if the broker's listener moves to another address, so that a sidecar can take over its port.
	Shared *SharedPort
}

// Guard names the local user who must own the listening sockets at some addresses of this machine. While a broker is down, any
// other user could listen in its place, and would receive the logins. The zero value guards no address.
type Guard struct {
	User      localuser.User
	Addresses []string
}

func (g Guard) dial(ctx context.Context, addr string) (net.Conn, error) {
	if slices.Contains(g.Addresses, addr) {
		return localuser.Dial(ctx, addr, g.User)
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
}

// SharedPort describes a broker's listener that moves from the address Listen to the address Upstream, so that a sidecar can take
// over its port. For its own connections, kcoord tries Upstream first and then Listen. So a node can reach its broker, and lead
// its quorum, before that listener has moved.
type SharedPort struct {
	Upstream, Listen string
	TLS              Handshake // the handshake for connections to Listen
	Advertised       string    // TLS verification and logins use the host name of this address
}

// Dial connects to an address and starts TLS. It does not log in.
func (a Account) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return a.dialWith(ctx, addr, func(ctx context.Context, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
		nc, err := a.Guard.dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return liveness.CloseWhenSilent(nc.(*net.TCPConn), func() {}), nil
	})
}

func (a Account) dialWith(ctx context.Context, addr string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	nc, err := dial(ctx, addr)
	tls := a.TLS
	if p := a.Shared; p != nil && addr == p.Upstream {
		addr = p.Advertised
		if err != nil {
			if unmoved, otherErr := dial(ctx, p.Listen); otherErr == nil {
				nc, tls, err = unmoved, p.TLS, nil
			}
		}
	}
	if err != nil {
		return nil, err
	}
	return tls.run(ctx, nc, addr)
}

// DialClient opens a connection for a client's requests. It never uses kcoord's account. The node id -1 means the
// broker behind a sidecar, or any broker in gateway mode.
func (b *Broker) DialClient(ctx context.Context, node int32, tls Handshake) (net.Conn, error) {
	if node < 0 {
		if err := b.awaitClusterID(ctx); err != nil {
			return nil, err
		}
		return b.dial(ctx, tls)
	}
	n := b.Node(node)
	if n == nil {
		return nil, fmt.Errorf("broker %d was not seen yet", node)
	}
	nc, err := b.dialTo(ctx, n.Addr(), tls)
	if err != nil {
		n.Lost()
	}
	return nc, err
}

// DialClientAt is like DialClient, but connects to one of the listeners of the broker behind a sidecar.
func (b *Broker) DialClientAt(ctx context.Context, addr string, tls Handshake) (net.Conn, error) {
	if err := b.awaitClusterID(ctx); err != nil {
		return nil, err
	}
	return b.dialTo(ctx, addr, tls)
}

// dialUpstream connects kcoord itself to the broker behind a sidecar, or to any broker in gateway mode.
func (b *Broker) dialUpstream(ctx context.Context) (net.Conn, error) {
	if b.o.Account.Shared != nil {
		return b.o.Account.dialWith(ctx, b.o.Addr, b.openSocket)
	}
	return b.dial(ctx, b.o.Account.TLS)
}

// dialAdvertised connects kcoord itself to an address from Metadata, which may belong to another sidecar.
func (b *Broker) dialAdvertised(ctx context.Context, addr string) (net.Conn, error) {
	if b.o.HasSidecars {
		return b.dialTo(ctx, addr, b.o.SidecarTLS)
	}
	return b.dialTo(ctx, addr, b.o.Account.TLS)
}

func (b *Broker) dial(ctx context.Context, tls Handshake) (net.Conn, error) {
	if b.gateway() {
		nc, _, err := b.dialAny(ctx, "", tls)
		return nc, err
	}
	limited, cancel := context.WithTimeout(ctx, b.o.Timeout)
	defer cancel()
	nc, err := b.o.Dial(limited)
	if err != nil {
		return nil, err
	}
	return tls.run(ctx, nc, b.o.Addr)
}

// dialTo connects to an address.
func (b *Broker) dialTo(ctx context.Context, addr string, tls Handshake) (net.Conn, error) {
	nc, err := b.openSocket(ctx, addr)
	if err != nil {
		return nil, err
	}
	return tls.run(ctx, nc, addr)
}

func (b *Broker) openSocket(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, b.o.Timeout)
	defer cancel()
	return b.o.DialTo(ctx, addr)
}
