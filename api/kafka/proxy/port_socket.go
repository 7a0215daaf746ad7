package proxy

import (
	"net"
	"sync"
)

// portSocket is the listener of a broker's port. It can stop listening for a while without failing Accept.
type portSocket struct {
	addr net.Addr

	mu       sync.Mutex
	changed  sync.Cond
	l        net.Listener // nil while connections are refused
	isClosed bool
}

func newPortSocket(l net.Listener) *portSocket {
	s := &portSocket{addr: l.Addr(), l: l}
	s.changed.L = &s.mu
	return s
}

func (s *portSocket) Addr() net.Addr { return s.addr }

func (s *portSocket) Accept() (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.isClosed {
		l := s.l
		if l == nil {
			s.changed.Wait()
			continue
		}
		s.mu.Unlock()
		nc, err := l.Accept()
		if s.mu.Lock(); err == nil || s.l == l {
			return nc, err
		}
	}
	return nil, net.ErrClosed
}

func (s *portSocket) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = true
	return s.refuse(true)
}

// refuse stops listening, or listens again. REQUIRES mu.
func (s *portSocket) refuse(refuses bool) (err error) {
	defer s.changed.Broadcast()
	switch {
	case refuses && s.l != nil:
		err, s.l = s.l.Close(), nil
	case !refuses && s.l == nil && !s.isClosed:
		s.l, err = net.Listen("tcp", s.addr.String())
	}
	return err
}

// Refuse makes the port refuse new connections, or accept them again. Open connections are not affected.
func (p *Port) Refuse(refuses bool) error {
	s := p.Listener.(*portSocket)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refuse(refuses)
}
