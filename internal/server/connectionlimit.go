package server

import (
	"container/list"
	"net"
	"sync"
)

// limitConnections returns a listener that limits the number of open connections. If the parameter limit is 0, there is
// no limit.
//
// At the limit, a new connection closes the one that has been silent for the longest time. Therefore clients that send
// nothing, or half a request, cannot block liveness probes.
func limitConnections(l net.Listener, limit int) net.Listener {
	if limit <= 0 {
		return l
	}
	return &limitedListener{Listener: l, limit: limit}
}

type limitedListener struct {
	net.Listener
	limit int

	mu   sync.Mutex
	open list.List // of *limitedConn, in the order of their latest reads
}

func (l *limitedListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &limitedConn{Conn: nc, listener: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open.Len() >= l.limit {
		longestSilent := l.open.Remove(l.open.Front()).(*limitedConn)
		_ = longestSilent.Conn.Close()
	}
	c.element = l.open.PushBack(c)
	return c, nil
}

// limitedConn is a connection of a limitedListener.
type limitedConn struct {
	net.Conn
	listener *limitedListener
	element  *list.Element // in listener.open
}

func (c *limitedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.listener.mu.Lock()
		defer c.listener.mu.Unlock()
		c.listener.open.MoveToBack(c.element) // does nothing if the connection was removed
	}
	return n, err
}

func (c *limitedConn) Close() error {
	c.listener.mu.Lock()
	c.listener.open.Remove(c.element) // does nothing if the connection was removed
	c.listener.mu.Unlock()
	return c.Conn.Close()
}
