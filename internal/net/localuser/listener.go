package localuser

import (
	"net"
	"sync"
)

// Listen wraps a listener, so that the remote addresses of its connections work with OperatorAt. gRPC and net/http pass these
// addresses on to their handlers.
func Listen(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return conn{nc, &address{nc.RemoteAddr(), sync.OnceValues(func() (User, error) { return peerOf(nc) })}}, nil
}

type conn struct {
	net.Conn
	remote *address
}

func (c conn) RemoteAddr() net.Addr { return c.remote }

type address struct {
	net.Addr
	user func() (User, error)
}

// OperatorAt is like Operator, for the remote address of a connection from Listen. It asks the kernel for the user only once for
// each connection, but a change of the user's Unix groups applies at once. Any other address counts as remote.
func OperatorAt(remote net.Addr) (User, error) {
	if a, ok := remote.(*address); ok {
		return asOperator(a.user())
	}
	return User{}, ErrRemote
}
