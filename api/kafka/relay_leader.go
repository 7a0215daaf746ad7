package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/internal/peer/relay"
)

// This file has the leader's side of package relay.

// Relay returns the handler for the connections that followers relay during a term.
func (s *Server) Relay(role *Role) relay.Handler { return relayHandler{s, role} }

type relayHandler struct {
	s    *Server
	role *Role
}

func (h relayHandler) NumberConn() uint64 { return h.s.accepted.Add(1) }

func (h relayHandler) Open(first relay.Request, broker relay.Asker) (relay.Conn, error) {
	c, near, err := h.s.newRelayedConn(h.role, first.Client)
	if err != nil {
		return nil, err
	}
	c.number, c.origin = first.Conn, &origin{near: near, number: first.Conn, broker: broker, versions: map[kmsg.Key]relay.Answer{}}
	c.origin.latest.Store(&relay.Request{})
	h.s.startNumbered(c)
	return c.origin, nil
}

// newRelayedConn returns a connection that stands for a client of a follower, and the other end of that connection's in-memory
// pipe. client is the client's host:port.
func (s *Server) newRelayedConn(role *Role, client string) (*conn, net.Conn, error) {
	from, err := netip.ParseAddrPort(client)
	if err != nil {
		return nil, nil, fmt.Errorf("kafka: the client of a relayed request: %w", err)
	}
	near, far := net.Pipe()
	c := newConn(s, relayedSocket{far, net.TCPAddrFromAddrPort(from)}, &port{listener: &Listener{}, node: -1})
	c.role, c.isRelayed = role, true
	return c, near, nil
}

// relayedSocket is the leader's connection for a client that a follower relays. It keeps that client's address for the audit log.
type relayedSocket struct {
	net.Conn
	client net.Addr
}

func (r relayedSocket) RemoteAddr() net.Addr { return r.client }

// roundTrip sends a frame with its length prefix, and returns the response without one.
func roundTrip(nc net.Conn, frame []byte) ([]byte, error) {
	if _, err := nc.Write(frame); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(nc, size[:]); err != nil {
		return nil, err
	}
	response := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(nc, response)
	return response, err
}

// origin represents, on the leader, the follower that relays a connection. That follower holds the client's socket and the
// client's connection to the broker.
type origin struct {
	near   net.Conn
	number uint64
	broker relay.Asker
	latest atomic.Pointer[relay.Request] // the latest relayed request, without its frame

	// Only the holder of conn.reading uses these fields.
	logins   int
	versions map[kmsg.Key]relay.Answer // caches the broker's versions of each API; they stay valid, because the client keeps one connection to the broker
}

// Handle implements relay.Conn.
func (o *origin) Handle(r relay.Request) ([]byte, error) {
	frame := r.Frame
	r.Frame = nil
	o.latest.Store(&r)
	return roundTrip(o.near, frame)
}

// Close implements relay.Conn.
func (o *origin) Close() { o.near.Close() }

// followOrigin copies the client's identity from the follower's message before the leader handles a relayed request.
func (c *conn) followOrigin() {
	r := c.origin.latest.Load()
	c.principal = r.Principal
	if r.Logins != c.origin.logins {
		c.origin.logins = r.Logins
		c.forgetRights()
	}
}

var errOrigin = fmt.Errorf("%w: the follower cannot ask it on the client's connection", proxy.ErrBroker)

func (o *origin) brokerVersions(key kmsg.Key) (first, last int16, err error) {
	a, isKnown := o.versions[key]
	if !isKnown {
		if a = o.broker(relay.Question{Conn: o.number, Purpose: relay.Versions, Key: key.Int16()}); a.Failed {
			return 0, 0, errOrigin
		}
		o.versions[key] = a
	}
	if a.Last < 0 {
		return 0, 0, kerr.UnsupportedVersion
	}
	return a.First, a.Last, nil
}

// originBroker is an access.Broker that reaches the client's connection to the broker through the relaying follower.
type originBroker struct {
	*origin
	purpose relay.Purpose
}

func (o originBroker) Ask(req kmsg.Request) (kmsg.Response, error) {
	a := o.broker(relay.Question{Conn: o.number, Purpose: o.purpose, Key: req.Key(), Version: req.GetVersion(), Body: req.AppendTo(nil)})
	if a.Failed {
		return nil, errOrigin
	}
	resp := req.ResponseKind()
	if err := resp.ReadFrom(a.Body); err != nil {
		return nil, errors.Join(errOrigin, err)
	}
	return resp, nil
}
