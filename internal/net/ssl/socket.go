package ssl

import (
	"net"
	"os"
	"sync"

	"github.com/kcoord/kcoord/internal/net/nowait"
)

const (
	// maxPlainText is the most bytes of plain text that one TLS record carries.
	maxPlainText = 16 << 10
	// maxUrgentBytes is the size up to which a TLS record is sent without delay. Alerts and key updates are smaller than this.
	// The records into which crypto/tls splits a long write are larger.
	maxUrgentBytes = 512
)

// socket is the connection below TLS. crypto/tls writes one record at a time, and socket combines these writes to save system
// calls.
type socket struct {
	net.Conn

	arrived   nowait.Socket
	isPolling bool // if set, Read does not wait for data
	received  int  // bytes read since TLS last yielded plain text
	limit     int  // Read fails once received reaches this limit; 0: no limit

	mu       sync.Mutex // guards writes, because a TLS read can write too, such as an alert
	gathered []byte     // records that are not sent yet; nil: each record is sent at once
	writeErr error      // fails all later writes, because the stream now lacks some records
	onWrite  func()     // see beforeNextWrite
}

// Listen wraps a listener whose connections another package secures with Stores.ServerConfig. Without it, TLSv1.3 works only
// with the suite that Go prefers.
func Listen(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &socket{Conn: nc}, nil
}

// beforeNextWrite makes the next Write call f first.
func (s *socket) beforeNextWrite(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onWrite = f
}

func (s *socket) Read(b []byte) (int, error) {
	if s.limit > 0 && s.received >= s.limit {
		return 0, errOversized
	}
	n, err := s.read(b)
	s.received += n
	return n, err
}

func (s *socket) read(b []byte) (int, error) {
	if !s.isPolling {
		return s.Conn.Read(b)
	}
	if n := s.arrived.Read(s.Conn, b); n > 0 {
		return n, nil
	}
	return 0, os.ErrDeadlineExceeded // report a timeout, because crypto/tls then keeps a partial record for the next read
}

// Write gathers or sends a record. It never delays an alert, because the connection may be closed right after it.
func (s *socket) Write(record []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.onWrite != nil {
		s.onWrite()
		s.onWrite = nil
	}
	if len(record) > maxUrgentBytes && len(record) <= cap(s.gathered)-len(s.gathered) {
		s.gathered = append(s.gathered, record...)
	} else if err := s.send(record); err != nil {
		return 0, err
	}
	return len(record), nil
}

// gatherIn makes Write keep records in a buffer until it is full, or until flush is called.
func (s *socket) gatherIn(buf []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gathered = buf[:0]
}

// flush sends the gathered records, and stops using their buffer.
func (s *socket) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.send(nil)
	s.gathered = nil
	return err
}

// send writes the gathered records and one more, which may be empty. REQUIRES mu.
func (s *socket) send(record []byte) error {
	switch {
	case s.writeErr != nil:
	case len(s.gathered) > 0 && len(record) > 0:
		_, s.writeErr = (&net.Buffers{s.gathered, record}).WriteTo(s.Conn)
	case len(s.gathered) > 0:
		_, s.writeErr = s.Conn.Write(s.gathered)
	case len(record) > 0:
		_, s.writeErr = s.Conn.Write(record)
	}
	s.gathered = s.gathered[:0]
	return s.writeErr
}
