package localuser

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

// OtherUserError means that another user than the expected one listens on an address.
type OtherUserError struct{ Found, Expected User }

func (e OtherUserError) Error() string {
	return fmt.Sprintf("the port belongs to the user %q, not to %q", e.Found.Name, e.Expected.Name)
}

var errNoSocket = errors.New("the address is not on this machine, or its port was opened or closed just now")

// Dial connects to an address of this machine. It fails unless the socket there belongs to owner.
//
// A connection has no owner until its server accepts it, so Dial checks the listening socket. It must find the same socket before
// and after it connects. That proves that no other user has bound the address in between.
func Dial(ctx context.Context, address string, owner User) (net.Conn, error) {
	var before sync.Map // the Socket of each IP address that the dialer tries
	dialer := net.Dialer{Control: func(_, resolved string, _ syscall.RawConn) error {
		at := parse(resolved)
		if s, exists := socketAt(at); exists {
			before.Store(at, s)
		}
		return nil
	}}
	nc, err := dialer.DialContext(ctx, "tcp", withoutWildcard(address))
	if err != nil {
		return nil, err
	}
	remote := addressOf(nc.RemoteAddr())
	earlier, _ := before.Load(remote)
	if s, _ := socketAt(remote); earlier != s {
		err = errNoSocket
	} else if err = s.BelongsTo(owner); err == nil {
		return nc, nil
	}
	nc.Close()
	return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: nc.RemoteAddr(), Err: err}
}

// withoutWildcard replaces a wildcard host, such as 0.0.0.0, with the loopback address at which a connection to it arrives. It
// returns other addresses unchanged.
func withoutWildcard(address string) string {
	host, port, _ := net.SplitHostPort(address)
	switch ip, _ := netip.ParseAddr(host); {
	case ip == netip.IPv6Unspecified():
		return net.JoinHostPort("::1", port)
	case host == "" && port != "", ip.IsUnspecified():
		return net.JoinHostPort("127.0.0.1", port)
	}
	return address
}
