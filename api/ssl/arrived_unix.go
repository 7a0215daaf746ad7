//go:build unix

package ssl

import "syscall"

// readArrived reads from the socket without waiting.
func (s *socket) readArrived(b []byte) (n int) {
	read := func(fd uintptr) bool {
		if got, err := syscall.Read(int(fd), b); err == nil {
			n = got
		}
		return true
	}
	if s.raw == nil || s.raw.Read(read) != nil {
		return 0
	}
	return n
}
