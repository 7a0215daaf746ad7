package server

import (
	"container/list"
	"context"
	"errors"
	"net"
	"sync"

	"github.com/kcoord/kcoord/internal/net/strangers"
)

// limitConnections returns a listener that limits the number of open connections. If the parameter limit is 0, there is no limit.
//
// At the limit, the listener makes room for a new connection by closing the one that has been silent for the longest time.
// Therefore clients that send nothing, or half a request, cannot block liveness probes. Untrusted connections are closed before
// trusted ones.
func limitConnections(l net.Listener, limit int) *limitedListener {
	return &limitedListener{Listener: l, limit: limit}
}

type limitedListener struct {
	net.Listener
	limit int
	// maxStrangerBytes limits how much a connection may send before it is trusted. 0 means no limit.
	maxStrangerBytes int
	// strangers limits how many connections are served before their clients have authenticated. nil means no limit.
	strangers *strangers.Limit

	mu   sync.Mutex
	open list.List // of *limitedConn, in the order of their latest reads
}

func (l *limitedListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &limitedConn{Conn: nc, listener: l}
	if l.strangers != nil {
		c.place = l.strangers.Enter(nc.RemoteAddr(), func() { _ = nc.Close() })
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.limit > 0 && l.open.Len() >= l.limit {
		evicted := l.find(func(c *limitedConn) bool { return !c.isTrusted })
		if evicted == nil {
			evicted = l.open.Front().Value.(*limitedConn)
		}
		l.open.Remove(evicted.element)
		_ = evicted.Conn.Close()
		evicted.leave()
	}
	c.element = l.open.PushBack(c)
	return c, nil
}

// find returns the matching connection that has been silent for the longest time, or nil. The caller holds l.mu.
func (l *limitedListener) find(matches func(*limitedConn) bool) *limitedConn {
	for e := l.open.Front(); e != nil; e = e.Next() {
		if c := e.Value.(*limitedConn); matches(c) {
			return c
		}
	}
	return nil
}

// trust marks the connection of an authenticated client as trusted. remote must be the very value that the connection's
// RemoteAddr returns, not a copy.
func (l *limitedListener) trust(remote net.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.find(func(c *limitedConn) bool { return c.RemoteAddr() == remote }); c != nil && !c.isTrusted {
		c.isTrusted = true
		c.leave()
	}
}

var errStrangerBytes = errors.New("the client has sent too much without authentication")

// limitedConn is a connection of a limitedListener.
type limitedConn struct {
	net.Conn
	listener *limitedListener
	element  *list.Element    // in listener.open
	place    *strangers.Place // nil if there is no limit on unauthenticated connections

	// listener.mu protects these fields.
	isTrusted     bool
	strangerBytes int
}

func (c *limitedConn) leave() {
	if c.place != nil {
		c.place.Leave()
	}
}

func (c *limitedConn) Read(b []byte) (int, error) {
	if c.place != nil {
		c.place.Wait(context.Background())
	}
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.listener.mu.Lock()
		defer c.listener.mu.Unlock()
		c.listener.open.MoveToBack(c.element) // does nothing if the connection was removed
		if limit := c.listener.maxStrangerBytes; limit > 0 && !c.isTrusted {
			if c.strangerBytes += n; c.strangerBytes > limit {
				return 0, errStrangerBytes
			}
		}
	}
	return n, err
}

func (c *limitedConn) Close() error {
	c.listener.mu.Lock()
	c.listener.open.Remove(c.element) // does nothing if the connection was removed
	c.listener.mu.Unlock()
	c.leave()
	return c.Conn.Close()
}
