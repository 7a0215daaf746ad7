//go:build !race

package shortio

import (
	"syscall"
	"unsafe"
)

const hasRawCalls = true

func rawCall(fd uintptr, b []byte, isRead bool) (int, syscall.Errno) {
	call := uintptr(syscall.SYS_WRITE)
	if isRead {
		call = syscall.SYS_READ
	}
	n, _, errno := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	return int(n), errno
}
