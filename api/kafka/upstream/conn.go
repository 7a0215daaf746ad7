package upstream

import (
	"context"
	"net"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
)

// Conn is a command's connection to one broker. It is not safe for concurrent use.
type Conn struct {
	ctx context.Context
	l   *link

	Addr     string
	LocalIP  netip.Addr // the address from which the connection was opened
	Versions *kmsg.ApiVersionsResponse
	Metadata *kmsg.MetadataResponse // without topics
}

// Connect logs in to a broker, and checks that it answers requests. If TLS or SASL is the reason for a failure, the
// error wraps a LoginError. The context also limits all later requests.
func Connect(ctx context.Context, addr string, a Account) (*Conn, error) {
	return connect(ctx, addr, &link{mechanism: a.SASL, dial: func(ctx context.Context) (net.Conn, error) { return a.Dial(ctx, addr) }})
}

// ConnectToSelf is like Connect, but connects to a socket of this process. The argument advertised is the address by which
// clients know this socket, and some logins need it. Requests on the connection have the client id ProbeID.
func ConnectToSelf(ctx context.Context, socket, advertised string, a Account) (*Conn, error) {
	return connect(ctx, socket, &link{mechanism: a.SASL, clientID: new(ProbeID), dial: func(ctx context.Context) (net.Conn, error) {
		defer noteDialed(ctx, advertised)
		return a.Dial(ctx, socket)
	}})
}

func connect(ctx context.Context, addr string, l *link) (*Conn, error) {
	l.timeout, l.fallback = handshakeTimeout, &fallback{}
	c := &Conn{ctx: ctx, Addr: addr, l: l}
	c.l.onVersions = func(resp *kmsg.ApiVersionsResponse) { c.Versions = resp }
	if err := c.l.open(ctx); err != nil {
		return nil, err
	}
	local, _ := netip.ParseAddrPort(c.l.nc.LocalAddr().String()) // always TCP
	c.LocalIP = local.Addr().Unmap()
	resp, err := c.Ask(&kmsg.MetadataRequest{Version: c.l.metadataVersion, Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		return nil, err
	}
	c.Metadata = resp.(*kmsg.MetadataResponse)
	return c, nil
}

// Ask sends a request and returns its response. The caller sets the version.
func (c *Conn) Ask(req kmsg.Request) (kmsg.Response, error) {
	if err := c.l.open(c.ctx); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, c.l.ask(c.ctx, req, resp)
}

// Serves reports whether the broker has an API.
func (c *Conn) Serves(key kmsg.Key) bool {
	return cluster.MaxVersion(c.Versions, key) >= 0
}

// Close closes the connection.
func (c *Conn) Close() { c.l.close() }
