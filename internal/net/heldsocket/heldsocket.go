// Package heldsocket listens on the sockets that a service manager holds open while the process restarts.
//
// Such a socket queues new connections while no process accepts them. It is shared with the manager and with the next
// process. So this package listens on duplicates of it, and never calls shutdown(2), which would end it for all of them.
package heldsocket

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/net/accept"
)

type socket struct {
	file     *os.File
	addr     *net.TCPAddr
	listener net.Listener // the latest result of Listen, even after it was closed; nil: the socket is unused
	refuser  net.Listener // accepts new connections and resets them; nil unless the socket refuses connections
}

// The sockets are global, because inherited file descriptors belong to the whole process.
var (
	mu      sync.Mutex
	sockets []*socket
)

// Adopt makes inherited sockets available to Listen, and returns their addresses.
func Adopt(files []*os.File) (addrs []*net.TCPAddr, err error) {
	mu.Lock()
	defer mu.Unlock()
	for _, file := range files {
		l, err := net.FileListener(file)
		if err != nil {
			return nil, fmt.Errorf("%s is no listening TCP socket", file.Name())
		}
		l.Close()
		addr, isTCP := l.Addr().(*net.TCPAddr)
		if !isTCP {
			return nil, fmt.Errorf("%s is no TCP socket", l.Addr())
		}
		sockets, addrs = append(sockets, &socket{file: file, addr: addr}), append(addrs, addr)
	}
	return addrs, nil
}

// Matches reports whether a socket is the one that net.Listen would open for an address. All wildcard addresses are equal, as
// they are for net.Listen. A wildcard socket never matches the address of a single host, because using that socket would open the
// port to the network.
func Matches(socket *net.TCPAddr, address string) bool {
	want, err := net.ResolveTCPAddr("tcp", address)
	if err != nil || want.Port != socket.Port {
		return false
	}
	return want.IP.Equal(socket.IP) || socket.IP.IsUnspecified() && (want.IP == nil || want.IP.IsUnspecified())
}

// Listen is like net.Listen for TCP. But if the service manager holds an unused socket that matches the address, Listen uses that
// socket. After such a listener is closed, new connections wait for the next process.
func Listen(address string) (l net.Listener, err error) {
	mu.Lock()
	defer mu.Unlock()
	for _, s := range sockets {
		if s.listener == nil && Matches(s.addr, address) {
			if s.refuser != nil {
				s.refuser.Close()
				s.refuser = nil
			}
			s.listener, err = net.FileListener(s.file)
			return s.listener, err
		}
	}
	return net.Listen("tcp", address)
}

// Refuse closes a listener that Listen has returned, so that new connections fail until Listen is called again. A socket that the
// service manager holds cannot refuse connections, so they are accepted and reset at once.
func Refuse(l net.Listener) error {
	mu.Lock()
	defer mu.Unlock()
	err := l.Close()
	for _, s := range sockets {
		if s.listener == l {
			s.listener = nil
			return errors.Join(err, s.refuse())
		}
	}
	return err
}

// RefuseUnused is like Refuse, for all sockets that Listen has not used.
func RefuseUnused() (err error) {
	mu.Lock()
	defer mu.Unlock()
	for _, s := range sockets {
		if s.listener == nil && s.refuser == nil {
			err = errors.Join(err, s.refuse())
		}
	}
	return err
}

// refuse resets new connections in the background. It does not close them in the orderly way, because franz-go would then assume
// that TLS is missing, and would not retry. REQUIRES mu.
func (s *socket) refuse() error {
	l, err := net.FileListener(s.file)
	if err != nil {
		return err
	}
	l = accept.Retrying(l, zerolog.Nop())
	s.refuser = l
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			_ = nc.(*net.TCPConn).SetLinger(0) // fails only if the connection is closed
			nc.Close()
		}
	}()
	return nil
}
