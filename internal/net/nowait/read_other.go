//go:build !unix

package nowait

import "syscall"

// read reads nothing, because a read could wait on this system.
func read(syscall.RawConn, []byte) int { return 0 }
