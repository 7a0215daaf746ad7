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

	"github.com/kcoord/kcoord/internal/net/nowait"
)

// maxShort limits how many bytes a raw system call transfers, because the garbage collector must wait until the call returns.
const maxShort = 128 << 10

// Socket serves one direction of a connection: use it either for reads or for writes. It is fastest if all calls pass the same
// connection. The zero value is ready for use. It is not safe for concurrent use, and must not be copied after its first use.
type Socket struct {
	nc      *net.TCPConn // the connection to which the field raw belongs
	raw     syscall.RawConn
	attempt func(fd uintptr) bool // kept between calls, because creating it allocates
	op      operation
	rest    []byte // the part of the buffer that is not transferred yet
	errno   syscall.Errno
	arrived nowait.Socket
}

type operation uint8

const (
	write operation = iota
	read
	readArrived
)

// Read is like src.Read.
func (s *Socket) Read(src io.Reader, b []byte) (int, error) {
	if !s.prepare(src, b, read) {
		return src.Read(b)
	}
	n, err := s.finish("read", b, s.raw.Read(s.attempt))
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// ReadArrived is like nowait.Socket.Read. All calls must read from the same socket.
func (s *Socket) ReadArrived(src io.Reader, b []byte) int {
	if !s.prepare(src, b, readArrived) {
		return s.arrived.Read(src, b)
	}
	_ = s.raw.Read(s.attempt) // after an error, the next ordinary read fails too and reports it
	n := len(b) - len(s.rest)
	s.rest = nil
	return n
}

// Write is like dst.Write.
func (s *Socket) Write(dst io.Writer, b []byte) (int, error) {
	if !s.prepare(dst, b, write) {
		return dst.Write(b)
	}
	return s.finish("write", b, s.raw.Write(s.attempt))
}

// prepare reports whether raw system calls can transfer a buffer.
func (s *Socket) prepare(conn any, b []byte, op operation) bool {
	nc, isSocket := conn.(*net.TCPConn)
	if !hasRawCalls || !isSocket || len(b) == 0 || len(b) > maxShort {
		return false
	}
	if s.nc != nc {
		raw, err := nc.SyscallConn()
		if err != nil {
			return false
		}
		s.nc, s.raw, s.attempt = nc, raw, s.transfer
	}
	s.op, s.rest, s.errno = op, b, 0
	return true
}

// transfer reads or writes s.rest with raw system calls. It returns false if the caller must wait until the socket is ready.
func (s *Socket) transfer(fd uintptr) (isDone bool) {
	for {
		switch n, errno := rawCall(fd, s.rest, s.op != write); errno {
		case 0:
			if s.rest = s.rest[n:]; s.op != write || len(s.rest) == 0 {
				return true
			}
		case syscall.EINTR:
		case syscall.EAGAIN:
			return s.op == readArrived
		default:
			s.errno = errno
			return true
		}
	}
}

// finish returns the number of transferred bytes, and the error in the form of package net.
func (s *Socket) finish(op string, b []byte, err error) (int, error) {
	n := len(b) - len(s.rest)
	s.rest = nil
	if s.errno != 0 {
		err = os.NewSyscallError(op, s.errno)
	} else if err == nil {
		return n, nil
	} else if raw, ok := errors.AsType[*net.OpError](err); ok {
		err = raw.Err
	}
	return n, &net.OpError{Op: op, Net: "tcp", Source: s.nc.LocalAddr(), Addr: s.nc.RemoteAddr(), Err: err}
}
