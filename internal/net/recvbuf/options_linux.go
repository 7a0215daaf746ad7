package recvbuf

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

const lockReceiveBuffer = 2 // SOCK_RCVBUF_LOCK

type linuxSocket struct{ raw syscall.RawConn }

func optionsOf(socket *net.TCPConn) options {
	if socket == nil {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil
	}
	return linuxSocket{raw}
}

func (s linuxSocket) size() int64 {
	var size int
	_ = s.raw.Control(func(fd uintptr) { size, _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF) }) // fails only if the socket is closed
	return int64(size)
}

func (s linuxSocket) freeze(isFrozen bool) {
	locks := 0
	if isFrozen {
		locks = lockReceiveBuffer
	}
	s.set(unix.SO_BUF_LOCK, locks)
}

func (s linuxSocket) shrink(size int64) { s.set(unix.SO_RCVBUF, int(size/2)) } // Linux doubles the value

func (s linuxSocket) set(option, value int) {
	_ = s.raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, option, value) }) // the socket is closed, or the kernel lacks the option
}
