package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/panics"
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
	c, err := newRelayedConn(h.s, h.role, first, broker)
	if err != nil {
		return nil, err
	}
	h.s.startRelayed(c)
	return c, nil
}

// relayedConn stands, on the leader, for a client of a follower. It lasts as long as the client's connection, or for a single
// request (see Server.Answer). The follower has the client's socket and the client's connection to the broker. It also admits the
// client, and applies the limits, the ACLs for its host and the workarounds for its library.
type relayedConn struct {
	conn
	near   net.Conn // the other end of conn.nc, which is a pipe in memory
	broker relay.Asker
	latest atomic.Pointer[relay.Request] // the latest relayed request, without its frame

	// Only the holder of conn.reading uses these fields.
	logins   int
	versions map[kmsg.Key]relay.Answer // caches the broker's versions of each API; they stay valid, because the client keeps one connection to the broker
}

func newRelayedConn(s *Server, role *Role, first relay.Request, broker relay.Asker) (*relayedConn, error) {
	from, err := netip.ParseAddrPort(first.Client)
	if err != nil {
		return nil, fmt.Errorf("kafka: the client of a relayed request: %w", err)
	}
	near, far := net.Pipe()
	c := &relayedConn{near: near, broker: broker, versions: map[kmsg.Key]relay.Answer{}}
	c.init(s, c, relayedSocket{far, net.TCPAddrFromAddrPort(from)}, &port{listener: &Listener{}, node: -1}, role)
	c.number = first.Conn
	c.latest.Store(&relay.Request{})
	return c, nil
}

// relayedSocket is the leader's connection for a client that a follower relays. It keeps that client's address for the audit log.
type relayedSocket struct {
	net.Conn
	client net.Addr
}

func (r relayedSocket) RemoteAddr() net.Addr { return r.client }

// startRelayed begins to serve a connection, or closes it if the server shuts down.
func (s *Server) startRelayed(c *relayedConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		c.nc.Close()
		return
	}
	s.relayed[c] = struct{}{}
	s.running.Go(func() {
		err := panics.Try(c.serve)
		c.guard(func() { c.finish(err) })
		s.mu.Lock()
		delete(s.relayed, c)
		s.mu.Unlock()
		s.m.disconnected(err)
		s.logClose(&c.conn, err)
	})
}

// Handle implements relay.Conn. It returns the response without its length prefix.
func (c *relayedConn) Handle(r relay.Request) ([]byte, error) {
	frame := r.Frame
	r.Frame = nil
	c.latest.Store(&r)
	if _, err := c.near.Write(frame); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(c.near, size[:]); err != nil {
		return nil, err
	}
	response := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(c.near, response)
	return response, err
}

// Close implements relay.Conn.
func (c *relayedConn) Close() { c.near.Close() }

// serve reads requests until the connection ends.
func (c *relayedConn) serve() error {
	var n int // the size of the current request
	request := func() error { return c.request(n) }
	for {
		err := c.endError()
		if err != nil {
			return err
		}
		if n, err = c.in.FrameSize(c.srv.limits.Load().MaxRequestBytes); err != nil {
			return c.readError(err, n)
		}
		if err := c.srv.stacks.Try(request); err != nil {
			return c.readError(err, n)
		}
	}
}

// request handles one request of n bytes.
func (c *relayedConn) request(n int) error {
	c.reading.Lock()
	defer c.reading.Unlock()
	var h wire.Header
	if err := c.readHeader(&h, n); err != nil {
		return err
	}
	if err := c.notePeer(&h); err != nil {
		return err
	}
	a := c.srv.table[kmsg.Key(h.Key)]
	switch {
	case a == nil || a.Handle == nil:
		return &unsupported{errUnknownAPI, h.Key, h.Version}
	case h.Version < a.Min || h.Version > a.Max:
		return &unsupported{errVersion, h.Key, h.Version}
	}
	b, err := c.gather(a, &h, n)
	if err != nil {
		return err
	}
	c.setClientID(h.ClientID)
	c.copyIdentity()
	k, elements, err := c.beginOwn(a, &h, b[h.Size:], n)
	if err != nil {
		return err
	}
	return c.handle(k, a.Handle, b[h.Size:], n, elements)
}

// copyIdentity copies the client's identity from the follower's message.
func (c *relayedConn) copyIdentity() {
	r := c.latest.Load()
	c.principal = r.Principal
	if r.Logins != c.logins {
		c.logins, c.rights = r.Logins, access.Cache{}
	}
}

func (c *relayedConn) appendResponse(k *slot, buf *[]byte) bool {
	k.appendResponse(buf)
	return true
}

func (c *relayedConn) closeSockets(error) { c.nc.Close() }
func (*relayedConn) noteHandled(*slot)    {}
func (*relayedConn) endWaits()            {}

// The follower tells the leader how it treats the client.

func (c *relayedConn) Authorizes() bool           { return c.latest.Load().Authorizes }
func (c *relayedConn) ignoresACLs() bool          { return !c.Authorizes() }
func (c *relayedConn) isGuarded() bool            { return c.latest.Load().IsGuarded() }
func (c *relayedConn) askedBroker(kmsg.Key) int32 { return c.latest.Load().Broker }

// The leader lists only its own groups and transactional ids, because the follower adds those of its broker.

func (*relayedConn) ListsBroker() bool               { return false }
func (*relayedConn) Unlisted() func(key string) bool { return func(string) bool { return false } }

// A request is relayed only once.

func (*relayedConn) IsForLeader(*call.Call) bool                 { return false }
func (*relayedConn) RelayToLeader(*call.Call, kmsg.Request) bool { return false }

// The remaining methods reach the client's broker through the follower.

var errFollower = fmt.Errorf("%w: the follower cannot ask it on the client's connection", proxy.ErrBroker)

func (*relayedConn) ConnectToBroker() error { return nil } // the follower connects when it is asked

func (c *relayedConn) ReachesBroker(id int32) bool {
	broker := c.latest.Load().Broker
	return broker < 0 || broker == id
}

func (c *relayedConn) AskBroker() access.Broker { return followersBroker{c, relay.Ask} }

func (c *relayedConn) Forward(req kmsg.Request) (kmsg.Response, error) {
	return followersBroker{c, relay.Pass}.Ask(req)
}

func (c *relayedConn) DeniedBetweenRequests(r access.Right, names []string) (map[string]bool, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	return c.rights.Denied(followersBroker{c, relay.Background}, c.freshness(time.Now()), r, names)
}

func (c *relayedConn) BrokerVersions(key kmsg.Key) (first, last int16, err error) {
	a, isKnown := c.versions[key]
	if !isKnown {
		if a = c.broker(relay.Question{Conn: c.number, Purpose: relay.Versions, Key: key.Int16()}); a.Failed {
			return 0, 0, errFollower
		}
		c.versions[key] = a
	}
	if a.Last < 0 {
		return 0, 0, kerr.UnsupportedVersion
	}
	return a.First, a.Last, nil
}

// followersBroker is the client's connection to the broker, which the follower has.
type followersBroker struct {
	c       *relayedConn
	purpose relay.Purpose
}

func (f followersBroker) Ask(req kmsg.Request) (kmsg.Response, error) {
	a := f.c.broker(relay.Question{Conn: f.c.number, Purpose: f.purpose, Key: req.Key(), Version: req.GetVersion(), Body: req.AppendTo(nil)})
	if a.Failed {
		return nil, errFollower
	}
	resp := req.ResponseKind()
	if err := resp.ReadFrom(a.Body); err != nil {
		return nil, errors.Join(errFollower, err)
	}
	return resp, nil
}
