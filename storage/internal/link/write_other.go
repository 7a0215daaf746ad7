//go:build !unix

package link

import "syscall"

func tryWrite(syscall.RawConn, []byte) int { return 0 }
