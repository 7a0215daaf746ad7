package upstream

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
)

// ClientOptions returns the options with which a franz-go client logs in. The function dial must start TLS.
func (a Account) ClientOptions(seed string, dial func(ctx context.Context, addr string) (net.Conn, error)) []kgo.Opt {
	login := &redirectedLogin{Mechanism: a.SASL}
	options := []kgo.Opt{
		kgo.SeedBrokers(seed),
		kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) {
			dialed := addr
			nc, err := dial(withDialed(ctx, &dialed), addr)
			if err != nil {
				return nil, err
			}
			login.dialed.Store(addr, dialed)
			return &franzConn{Conn: nc}, nil
		}),
	}
	if a.SASL != nil {
		options = append(options, kgo.SASL(login))
	}
	return options
}

// ClientOptions returns the options with which a franz-go client reaches all brokers with kcoord's account.
func (b *Broker) ClientOptions() []kgo.Opt {
	const seed = "upstream.invalid:9092" // never resolved
	return b.o.Account.ClientOptions(seed, func(ctx context.Context, addr string) (net.Conn, error) {
		if err := b.awaitCluster(ctx); err != nil {
			return nil, err
		}
		local := b.localAddr.Load()
		if addr == seed || (local != nil && addr == *local) {
			return dialChecked(ctx, b.upstreamLink())
		}
		nc, err := dialChecked(ctx, b.linkTo(addr))
		if errors.Is(err, errOwnAddress) && !b.gateway() { // addr leads to this sidecar: the broker has begun to advertise that address since the last refresh
			return dialChecked(ctx, b.upstreamLink())
		}
		return nc, err
	})
}

func (b *Broker) upstreamLink() *link { return b.expecting(-1, b.newLink(b.dialUpstream)) }

// dialChecked checks that a link's broker belongs to the right cluster. It then returns a new connection that is not logged in,
// because franz-go logs in by itself.
func dialChecked(ctx context.Context, l *link) (net.Conn, error) {
	err := l.open(ctx)
	l.close()
	if err != nil {
		return nil, err
	}
	return l.dial(ctx)
}

// redirectedLogin logs in with the address that was dialed, which may differ from the one that franz-go asked for.
type redirectedLogin struct {
	sasl.Mechanism
	dialed sync.Map // maps each address that franz-go asked for to the address that was last dialed for it
}

func (r *redirectedLogin) Authenticate(ctx context.Context, addr string) (sasl.Session, []byte, error) {
	if dialed, ok := r.dialed.Load(addr); ok {
		addr = dialed.(string)
	}
	return r.Mechanism.Authenticate(ctx, addr)
}

// Close implements sasl.ClosingMechanism.
func (r *redirectedLogin) Close() {
	if m, ok := r.Mechanism.(sasl.ClosingMechanism); ok {
		m.Close()
	}
}

// franzConn is a connection for franz-go. If the broker closes the connection before its first response, Read returns a TCP reset
// instead of EOF. The reason is that franz-go tries an older version of ApiVersions only after a reset.
type franzConn struct {
	net.Conn
	isAnswered bool
}

func (c *franzConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.isAnswered = c.isAnswered || n > 0
	if !c.isAnswered && errors.Is(err, io.EOF) {
		return 0, os.NewSyscallError("read", syscall.ECONNRESET)
	}
	return n, err
}
