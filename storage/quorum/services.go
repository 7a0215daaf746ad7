package quorum

import (
	"context"
	"net"
)

// DialService opens a connection for another protocol between nodes. It begins with the same hellos as replication, so
// both nodes check that they belong to one quorum. The other node passes the connection to Options.ServeService.
func (r *Replica) DialService(ctx context.Context, address string, service byte) (net.Conn, error) {
	c, _, err := r.connect(ctx, address, intent{Purpose: purposeService, Service: service})
	return c, err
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
