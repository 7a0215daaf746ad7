// Package lateproxy is a proxy for tests. It sits between Kafka clients and kcoord, or between kcoord and a broker, and
// can break a connection while a request is in flight. The sender gives up, but the request still arrives later. Tests
// that only close connections do not find errors that such late requests cause.
package lateproxy

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// patience is how long tests wait for something that should happen soon.
const patience = time.Minute

// Proxy forwards connections to one address, whatever address its clients ask for.
type Proxy struct {
	t  testing.TB
	l  net.Listener
	to string

	done      sync.WaitGroup
	mu        sync.Mutex
	conns     []*connection // the open ones
	next      []*Request    // the requests that must still be held back
	delays    []*Delay
	isBlocked bool

	stall atomic.Pointer[Stall]
}

// Start starts a proxy that ends with the test.
func Start(t testing.TB, to string) *Proxy {
	t.Helper()
	return StartAt(t, "127.0.0.1:0", to)
}

// StartAt is like Start, but listens on the given address.
func StartAt(t testing.TB, at, to string) *Proxy {
	t.Helper()
	l, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{t: t, l: l, to: to}
	p.done.Go(p.accept)
	t.Cleanup(p.Close)
	return p
}

// Close ends the proxy and its connections. Its address then refuses connections.
func (p *Proxy) Close() {
	p.l.Close()
	p.Block()
	p.done.Wait()
}

// Addr returns the address that the proxy listens on.
func (p *Proxy) Addr() string { return p.l.Addr().String() }

// DialContext connects to the proxy. It is for kgo.Dialer.
func (p *Proxy) DialContext(ctx context.Context, network, _ string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, network, p.Addr())
}

// Dial connects to the proxy. With this method, sarama can use a Proxy as its proxy.Dialer.
func (p *Proxy) Dial(network, addr string) (net.Conn, error) {
	return p.DialContext(context.Background(), network, addr)
}

// Request is a request that arrives late.
type Request struct {
	t      testing.TB
	key    int16
	breaks bool          // the proxy closes the sender's connection
	held   chan struct{} // closed when the proxy holds the request
	frame  []byte
	server net.Conn
	over   chan struct{} // closed when the server has answered the request, or closed the connection

	isTaken atomic.Bool
}

// Hold delays the next request with this API key, and breaks the sender's connection.
func (p *Proxy) Hold(key int16) *Request { return p.hold(key, true) }

// HoldSilently is like Hold, but lets the sender wait for a response that never comes.
func (p *Proxy) HoldSilently(key int16) *Request { return p.hold(key, false) }

func (p *Proxy) hold(key int16, breaks bool) *Request {
	r := &Request{t: p.t, key: key, breaks: breaks, held: make(chan struct{}), over: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = append(p.next, r)
	return r
}

// Held waits until the proxy has received the request. After Hold, the sender's connection is then broken.
func (r *Request) Held() {
	r.t.Helper()
	r.await(r.held, "no request of API %d was sent")
}

// IsHeld reports whether the proxy has received the request. It is true before the sender's connection breaks.
func (r *Request) IsHeld() bool { return r.isTaken.Load() }

// Arrive delivers the request. It returns when the server has answered it, or has closed the connection instead.
func (r *Request) Arrive() {
	r.t.Helper()
	r.Held()
	if _, err := r.server.Write(r.frame); err != nil {
		r.t.Fatal(err)
	}
	r.await(r.over, "the late request of API %d was not answered")
	r.server.Close()
}

func (r *Request) await(c chan struct{}, otherwise string) {
	r.t.Helper()
	select {
	case <-c:
	case <-time.After(patience):
		r.t.Fatalf(otherwise, r.key)
	}
}

func (p *Proxy) accept() {
	for {
		client, err := p.l.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", p.to)
		if err != nil { // the server is not running
			client.Close()
			continue
		}
		p.done.Go(func() { p.serve(&connection{client: client, server: server}) })
	}
}

func (p *Proxy) serve(c *connection) {
	p.mu.Lock()
	p.conns = append(p.conns, c)
	if p.isBlocked {
		c.close()
	}
	p.mu.Unlock()
	p.done.Go(func() { c.requests(p) })
	c.responses()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = slices.DeleteFunc(p.conns, func(other *connection) bool { return other == c })
}

// connection joins a client's connection to the proxy and the proxy's connection to the server.
type connection struct {
	client, server net.Conn
	late           atomic.Pointer[Request]      // the request that was held back
	untilCut       atomic.Pointer[atomic.Int64] // bytes that may still pass; nil: all
}

func (c *connection) close() {
	c.client.Close()
	c.server.Close()
}

// requests forwards requests until one is held back, or the client has sent its last one.
func (c *connection) requests(p *Proxy) {
	for {
		frame, err := readFrame(c.client)
		if err != nil || !p.passes(frame) {
			break
		}
		if r := p.take(frame); r != nil {
			r.frame, r.server = frame, c.server
			c.late.Store(r)
			if r.breaks {
				c.client.Close()
			}
			close(r.held)
			return
		}
		p.delay(c, frame)
		if err := c.write(c.server, frame); err != nil {
			break
		}
	}
	_ = c.server.(*net.TCPConn).CloseWrite() // fails if the server has closed the connection
}

// take returns the Request for which a frame must be held back, or nil if the frame must be forwarded.
func (p *Proxy) take(frame []byte) *Request {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.next, func(r *Request) bool { return r.key == apiKey(frame) })
	if i < 0 {
		return nil
	}
	r := p.next[i]
	r.isTaken.Store(true)
	p.next = slices.Delete(p.next, i, i+1)
	return r
}

// responses forwards responses until the server closes the connection, or has answered the late request.
func (c *connection) responses() {
	defer c.close()
	for {
		frame, err := readFrame(c.server)
		// The late request is over when its response arrives, which has the same correlation id, or when the server
		// closes the connection.
		if r := c.late.Load(); r != nil && (err != nil || bytes.Equal(frame[4:8], r.frame[8:12])) {
			close(r.over)
			return
		}
		if err != nil {
			return
		}
		_ = c.write(c.client, frame) // the client may have disconnected before the response
	}
}

func apiKey(request []byte) int16 { return int16(binary.BigEndian.Uint16(request[4:])) }

// readFrame reads a request or response with its size.
func readFrame(nc net.Conn) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(nc, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, 4+binary.BigEndian.Uint32(size[:]))
	copy(frame, size[:])
	_, err := io.ReadFull(nc, frame[4:])
	return frame, err
}
