// Package nowait reads the bytes that have already arrived at a socket, without waiting for more.
package nowait

import (
	"io"
	"syscall"
)

// Socket reads from one source. The zero value is ready for use.
type Socket struct {
	raw syscall.RawConn // kept between reads, because getting it allocates
}

// Read reads from src without waiting. All calls must pass the same src. Read returns 0 if nothing has arrived, or if
// src is not a socket of the operating system. It leaves errors and the end of the stream to the next ordinary read.
func (s *Socket) Read(src io.Reader, b []byte) int {
	if s.raw == nil {
		conn, ok := src.(syscall.Conn)
		if !ok {
			return 0
		}
		raw, err := conn.SyscallConn()
		if err != nil {
			return 0
		}
		s.raw = raw
	}
	return read(s.raw, b)
}
