package web

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/ssl"
	"github.com/kcoord/kcoord/internal/panics"
)

// WithHTTPS returns a listener that accepts TLS with the given stores, and still accepts plain HTTP. So scrapers and
// probes need no change if the page needs TLS.
func WithHTTPS(l net.Listener, stores *ssl.Stores) net.Listener { return httpsListener{l, stores} }

type httpsListener struct {
	net.Listener
	stores *ssl.Stores
}

func (l httpsListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &eitherConn{Conn: nc, stream: sync.OnceValue(func() (stream net.Conn) {
		if panics.Catch(func() { stream = detect(nc, l.stores) }) != nil {
			nc.Close()
			return nc
		}
		return stream
	})}, nil
}

const (
	// handshakeRecord is the first byte of a TLS connection. No HTTP request begins with it.
	handshakeRecord  = 0x16
	handshakeTimeout = 10 * time.Second
)

// detect reads the first byte of a connection, and runs the TLS handshake if the client has begun one. After a failure
// it returns the closed connection.
func detect(nc net.Conn, stores *ssl.Stores) net.Conn {
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	first := make([]byte, 1)
	if _, err := io.ReadFull(nc, first); err != nil {
		nc.Close()
		return nc
	}
	plain := &peekedConn{nc, first}
	if first[0] != handshakeRecord {
		return plain
	}
	secured, err := stores.Accept(ctx, plain)
	if err != nil {
		return nc
	}
	return secured
}

// eitherConn is a connection with or without TLS. Its first use decides, so that a silent client does not block Accept.
type eitherConn struct {
	net.Conn // the socket
	stream   func() net.Conn
}

func (c *eitherConn) Read(b []byte) (int, error)  { return c.stream().Read(b) }
func (c *eitherConn) Write(b []byte) (int, error) { return c.stream().Write(b) }

// ConnectionState becomes the field TLS of requests. Without TLS, its HandshakeComplete is false.
func (c *eitherConn) ConnectionState() tls.ConnectionState {
	if secured, ok := c.stream().(*ssl.Conn); ok {
		return secured.ConnectionState()
	}
	return tls.ConnectionState{}
}

// peekedConn is a connection whose first bytes were read already.
type peekedConn struct {
	net.Conn
	peeked []byte
}

func (c *peekedConn) Read(b []byte) (int, error) {
	if len(c.peeked) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.peeked)
	c.peeked = c.peeked[n:]
	return n, nil
}
