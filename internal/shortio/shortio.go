// Package shortio reads and writes short messages on TCP sockets with less CPU than package net.
//
// Package net tells Go's scheduler about each system call. If the kernel then runs the peer's process for a moment, the
// scheduler assumes that the call blocks, and wakes another thread. But Go's sockets never block, and a short call ends
// within microseconds. So this package makes raw system calls. Waiting, deadlines and errors are as in package net.
package shortio

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// maxShort limits the bytes of a raw system call, because the garbage collector must wait for it.
const maxShort = 16 << 10

// Socket reads from one source, or writes to one destination. The zero value is ready for use. It is not safe for
// concurrent use, and must not be copied after its first use.
type Socket struct {
	raw     syscall.RawConn
	attempt func(fd uintptr) bool // kept between calls, because creating it allocates
	rest    []byte                // the part of the buffer that is not transferred yet
	errno   syscall.Errno
}

// Read is like src.Read. All calls must pass the same src.
func (s *Socket) Read(src io.Reader, b []byte) (int, error) {
	nc, ok := src.(*net.TCPConn)
	if !ok || !s.prepare(nc, b, true) {
		return src.Read(b)
	}
	n, err := s.finish(nc, "read", b, s.raw.Read(s.attempt))
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// Write is like dst.Write. All calls must pass the same dst.
func (s *Socket) Write(dst io.Writer, b []byte) (int, error) {
	nc, ok := dst.(*net.TCPConn)
	if !ok || !s.prepare(nc, b, false) {
		return dst.Write(b)
	}
	return s.finish(nc, "write", b, s.raw.Write(s.attempt))
}

// prepare reports whether raw system calls can transfer a buffer.
func (s *Socket) prepare(nc *net.TCPConn, b []byte, isRead bool) bool {
	if !hasRawCalls || len(b) == 0 || len(b) > maxShort {
		return false
	}
	if s.raw == nil {
		raw, err := nc.SyscallConn()
		if err != nil {
			return false
		}
		s.raw, s.attempt = raw, func(fd uintptr) bool { return s.transfer(fd, isRead) }
	}
	s.rest, s.errno = b, 0
	return true
}

// transfer returns false if it must wait for the socket.
func (s *Socket) transfer(fd uintptr, isRead bool) (isDone bool) {
	for {
		switch n, errno := rawCall(fd, s.rest, isRead); errno {
		case 0:
			if s.rest = s.rest[n:]; isRead || len(s.rest) == 0 {
				return true
			}
		case syscall.EINTR:
		case syscall.EAGAIN:
			return false
		default:
			s.errno = errno
			return true
		}
	}
}

// finish returns the number of transferred bytes, and the error in the form of package net.
func (s *Socket) finish(nc *net.TCPConn, op string, b []byte, err error) (int, error) {
	n := len(b) - len(s.rest)
	s.rest = nil
	if s.errno != 0 {
		err = os.NewSyscallError(op, s.errno)
	} else if err == nil {
		return n, nil
	} else if raw, ok := errors.AsType[*net.OpError](err); ok {
		err = raw.Err
	}
	return n, &net.OpError{Op: op, Net: "tcp", Source: nc.LocalAddr(), Addr: nc.RemoteAddr(), Err: err}
}
