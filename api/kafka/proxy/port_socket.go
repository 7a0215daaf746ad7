package proxy

import (
	"net"
	"sync"

	"github.com/kcoord/kcoord/internal/heldsocket"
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

// Close does not refuse connections at a held socket, because they wait for the next process.
func (s *portSocket) Close() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changed.Broadcast()
	if s.isClosed = true; s.l != nil {
		err, s.l = s.l.Close(), nil
	}
	return err
}

func (p *Port) isAccepting() bool {
	s := p.Listener.(*portSocket)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.l != nil
}

// Refuse makes the port refuse new connections, or accept them again. Open connections are not affected.
func (p *Port) Refuse(refuses bool) (err error) {
	s := p.Listener.(*portSocket)
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changed.Broadcast()
	switch {
	case refuses && s.l != nil:
		err, s.l = heldsocket.Refuse(s.l), nil
	case !refuses && s.l == nil && !s.isClosed:
		s.l, err = heldsocket.Listen(s.addr.String())
	}
	return err
}
