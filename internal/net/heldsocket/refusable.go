package heldsocket

import (
	"net"
	"sync"
)

// Refusable is a listener that can stop listening for a while without failing Accept.
type Refusable struct {
	addr net.Addr

	mu       sync.Mutex
	changed  sync.Cond
	l        net.Listener // nil while connections are refused
	isClosed bool
}

// NewRefusable wraps a result of Listen.
func NewRefusable(l net.Listener) *Refusable {
	s := NewRefusing(l.Addr())
	s.l = l
	return s
}

// NewRefusing returns a listener that does not bind its port until Refuse(false) is called. Other processes can use the port
// meanwhile.
func NewRefusing(addr net.Addr) *Refusable {
	s := &Refusable{addr: addr}
	s.changed.L = &s.mu
	return s
}

// Addr implements net.Listener.
func (s *Refusable) Addr() net.Addr { return s.addr }

// Accept implements net.Listener.
func (s *Refusable) Accept() (net.Conn, error) {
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
		s.mu.Lock()
		if err == nil || s.l == l {
			return nc, err
		}
	}
	return nil, net.ErrClosed
}

// Close closes the listener. If a service manager holds the socket, new connections are not refused: they wait for the next
// process.
func (s *Refusable) Close() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changed.Broadcast()
	s.isClosed = true
	if s.l != nil {
		err, s.l = s.l.Close(), nil
	}
	return err
}

// IsAccepting reports whether the port accepts new connections.
func (s *Refusable) IsAccepting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.l != nil
}

// Refuse makes the port refuse new connections, or accept them again. Open connections are not affected.
func (s *Refusable) Refuse(refuses bool) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changed.Broadcast()
	switch {
	case refuses && s.l != nil:
		err, s.l = Refuse(s.l), nil
	case !refuses && s.l == nil && !s.isClosed:
		s.l, err = Listen(s.addr.String())
	}
	return err
}
