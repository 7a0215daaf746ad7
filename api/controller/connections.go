package controller

import (
	"net"
	"slices"
	"sync"
)

// connections is a set of open connections with a limit.
type connections struct {
	mu    sync.Mutex
	limit int
	open  []net.Conn // the oldest one first
}

// add adds a connection. If the set is full, it closes the oldest one.
func (c *connections) add(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = append(c.open, conn)
	c.trim()
}

// remove removes a connection without closing it.
func (c *connections) remove(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = slices.DeleteFunc(c.open, func(other net.Conn) bool { return other == conn })
}

// close closes all connections, including those that are added later.
func (c *connections) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = 0
	c.trim()
}

func (c *connections) trim() {
	for len(c.open) > c.limit {
		c.open[0].Close()
		c.open = slices.Delete(c.open, 0, 1)
	}
}
