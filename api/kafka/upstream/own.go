package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
)

// LeadsTo reports whether a connection that this process has opened leads to its own listener at l. A listener on a wildcard
// address accepts all IP addresses of the machine. LeadsTo counts an IP address as local if it is a loopback address, or if both
// ends of the connection have it.
func LeadsTo(nc net.Conn, l net.Addr) bool {
	to, is := nc.RemoteAddr().(*net.TCPAddr)
	from, isFrom := nc.LocalAddr().(*net.TCPAddr)
	at, isAt := l.(*net.TCPAddr)
	if !is || !isFrom || !isAt || to.Port != at.Port {
		return false
	}
	return to.IP.Equal(at.IP) || at.IP.IsUnspecified() && (to.IP.Equal(from.IP) || to.IP.IsLoopback())
}

var errOwnAddress = errors.New("kcoord's own address")

// refuseSelf returns a dial function that closes connections which lead back to kcoord. Otherwise kcoord would forward
// a request to itself until it has no file descriptors left.
func refuseSelf(dial func(context.Context, string) (net.Conn, error), isSelf func(net.Conn) bool) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := dial(ctx, addr)
		if err != nil || !isSelf(nc) {
			return nc, err
		}
		nc.Close()
		return nil, fmt.Errorf("%s is %w, not a broker's: set upstream to the address where the broker itself listens; in gateway mode, brokers must advertise their own addresses", addr, errOwnAddress)
	}
}
