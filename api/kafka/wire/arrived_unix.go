//go:build unix

package wire

import "syscall"

// readSocket reads from a socket without waiting. It returns 0 for other sources.
func (r *Reader) readSocket(b []byte) (n int) {
	if r.raw == nil {
		sc, ok := r.Src.(syscall.Conn)
		if !ok {
			return 0
		}
		raw, err := sc.SyscallConn()
		if err != nil {
			return 0
		}
		r.raw = raw
	}
	err := r.raw.Read(func(fd uintptr) bool {
		got, err := syscall.Read(int(fd), b)
		if err == nil {
			n = got
		}
		return true
	})
	if err != nil {
		return 0
	}
	return n
}
