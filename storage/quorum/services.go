package quorum

import (
	"context"
	"errors"
	"net"
)

// ErrNoServices means that a node belongs to this quorum, but runs a release without DialService.
var ErrNoServices = errors.New("the node runs an older release")

// DialService opens a connection for another protocol between nodes. It begins with the same hellos as replication, so
// both nodes check that they belong to one quorum. The other node passes the connection to Options.ServeService.
func (r *Replica) DialService(ctx context.Context, address string, service byte) (net.Conn, error) {
	c, reply, err := r.connect(ctx, address, intent{Purpose: purposeService, Service: service})
	if err == nil && !reply.HasServices {
		c.Close()
		return nil, ErrNoServices
	}
	return c, err
}

// HasMemberWithoutServices reports whether a member runs a release without DialService.
func (r *Replica) HasMemberWithoutServices() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.members.Members {
		if r.peer(id).lacksServices {
			return true
		}
	}
	return false
}

// serveService returns when the service has closed the connection, or the replica has stopped.
func (r *Replica) serveService(c net.Conn, service byte) {
	ctx, release := context.WithCancel(r.ctx)
	defer release()
	if r.o.ServeService(service, &serviceConn{c, release}) == nil {
		<-ctx.Done()
	}
}

type serviceConn struct {
	net.Conn
	release func()
}

func (c *serviceConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}
