//go:build unix

package link

import "syscall"

// tryWrite writes as many bytes as the socket accepts without waiting. It leaves errors to the next normal write.
func tryWrite(socket syscall.RawConn, p []byte) (n int) {
	_ = socket.Write(func(fd uintptr) bool {
		n, _ = syscall.Write(int(fd), p)
		return true
	})
	return max(n, 0)
}
