package controller

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/kcoord/kcoord/api/internal/liveness"
)

// Service is a protocol between the nodes of a quorum. Its number is sent over the network.
type Service byte

// The services of the quorum port.
const (
	Raft  Service = 1 // replication, elections and snapshots
	Calls Service = 2 // calls of a follower to the leader's coordinator
	Admin Service = 3 // calls of the admin API that a follower forwards
)

// servicePrefix precedes the number of the service at the start of a connection.
const servicePrefix = "\xffKQ"

func parseService(first []byte) (s Service, ok bool) {
	return Service(first[len(servicePrefix)]), bytes.HasPrefix(first, []byte(servicePrefix))
}

// Dial connects to the replica of the node whose quorum port has the given address.
func (p *Port) Dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: p.checkAddress}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		if errors.Is(err, errNeedsTLS) {
			p.refusals.Warn().Err(err).Msg("cannot connect to another node")
		}
		return nil, err
	}
	conn = liveness.CloseWhenSilent(conn.(*net.TCPConn), func() {})
	if conn, err = p.secure(ctx, conn, address); err != nil {
		if _, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err); isUntrusted || errors.Is(err, errNoNode) {
			p.refusals.Warn().Err(err).Msgf("refused the node at %s", address)
		}
		return nil, fmt.Errorf("connecting to %s: %w", address, err)
	}
	if _, err := conn.Write(append([]byte(servicePrefix), byte(Raft))); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// secure runs the TLS handshake, if TLS is on, and checks that the other side is a node. If that fails, it closes the connection.
func (p *Port) secure(ctx context.Context, conn net.Conn, address string) (_ net.Conn, err error) {
	if p.options.TLS != nil {
		ctx, cancel := context.WithTimeout(ctx, p.options.AuthenticationTimeout)
		defer cancel()
		if conn, err = p.options.TLS.Connect(ctx, conn, address); err != nil {
			return nil, err
		}
	}
	if err := p.checkNode(conn); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// Listener returns the connections that other nodes open to a service. Call it before Serve, once for each service
// except Raft.
func (p *Port) Listener(service Service) net.Listener {
	ctx, cancel := context.WithCancel(p.ctx)
	p.services[service] = &serviceListener{address: p.Addr(), conns: make(chan net.Conn), closed: ctx.Done(), cancel: cancel}
	return p.services[service]
}

// Deliver passes a connection to the Listener of a service. After an error, the caller closes the connection.
func (p *Port) Deliver(service Service, conn net.Conn) error {
	if p.services[service] == nil {
		return fmt.Errorf("this build of kcoord does not know service %d", service)
	}
	return p.services[service].deliver(conn)
}

type serviceListener struct {
	address net.Addr
	conns   chan net.Conn
	closed  <-chan struct{}
	cancel  func()
}

// deliver waits until the service accepts a connection.
func (l *serviceListener) deliver(conn net.Conn) error {
	select {
	case l.conns <- conn:
		return nil
	case <-l.closed:
		return conn.Close()
	}
}

func (l *serviceListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *serviceListener) Close() error {
	l.cancel()
	return nil
}

func (l *serviceListener) Addr() net.Addr { return l.address }
