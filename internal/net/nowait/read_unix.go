//go:build unix

package nowait

import "syscall"

func read(raw syscall.RawConn, b []byte) (n int) {
	err := raw.Read(func(fd uintptr) bool {
		if got, err := syscall.Read(int(fd), b); err == nil {
			n = got
		}
		return true
	})
	if err != nil {
		return 0
	}
	return n
}
