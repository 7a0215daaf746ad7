package splice

import (
	"cmp"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// pipeSize is the largest pipe capacity that Linux allows by default, in bytes.
const pipeSize = 1 << 20

func openPipe() *Pipe {
	var ends [2]int
	if unix.Pipe2(ends[:], unix.O_CLOEXEC|unix.O_NONBLOCK) != nil {
		return nil
	}
	_, _ = unix.FcntlInt(uintptr(ends[0]), unix.F_SETPIPE_SZ, pipeSize) // a smaller pipe only needs more calls
	return &Pipe{readEnd: ends[0], writeEnd: ends[1]}
}

func (p *Pipe) close() {
	_, _ = unix.Close(p.readEnd), unix.Close(p.writeEnd) // Linux frees the descriptors even after an error
}

// From waits until a socket has data, and moves up to n bytes from it into a pipe. The caller must pass these bytes on with
// Pipe.To. If no pipe is free or the system forbids splices, From reads nothing and returns nil, nil.
func From(src *net.TCPConn, n int) (p *Pipe, err error) {
	raw, err := src.SyscallConn()
	if err != nil {
		return nil, err
	}
	var failure error
	err = raw.Read(func(fd uintptr) (isDone bool) {
		if p = take(); p == nil {
			return true
		}
		var errno unix.Errno
		if p.held, errno = move(p.writeEnd, int(fd), min(n, pipeSize)); p.held > 0 {
			return true
		}
		p.release()
		p = nil
		switch errno {
		case 0:
			failure = io.EOF
		case unix.EAGAIN, unix.EINVAL, unix.ENOSYS, unix.EPERM:
		default:
			failure = os.NewSyscallError("splice", errno)
		}
		return errno != unix.EAGAIN
	})
	return p, cmp.Or(err, failure)
}

// To writes all bytes of a pipe to a socket, and returns their number. The pipe must not be used afterwards.
func (p *Pipe) To(dst *net.TCPConn) (int, error) {
	defer p.release()
	raw, err := dst.SyscallConn()
	if err != nil {
		return 0, err
	}
	all := p.held
	var errno unix.Errno
	err = raw.Write(func(fd uintptr) (isDone bool) {
		for errno = 0; p.held > 0 && errno == 0; {
			var moved int
			moved, errno = move(int(fd), p.readEnd, p.held)
			p.held -= moved
		}
		return errno != unix.EAGAIN
	})
	if err == nil && errno != 0 {
		err = os.NewSyscallError("splice", errno)
	}
	return all - p.held, err
}

// move calls splice(2) as a raw system call. The call does not block, so Go's scheduler need not know of it. Package shortio
// explains why that saves CPU.
func move(to, from, n int) (int, unix.Errno) {
	for {
		moved, _, errno := unix.RawSyscall6(unix.SYS_SPLICE, uintptr(from), 0, uintptr(to), 0, uintptr(n), unix.SPLICE_F_NONBLOCK)
		if errno == 0 {
			return int(moved), 0
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}
