//go:build !linux || race

package shortio

import "syscall"

// hasRawCalls is also false for the race detector, which does not see that a raw read comes after the peer's write.
const hasRawCalls = false

func rawCall(uintptr, []byte, bool) (int, syscall.Errno) { return 0, syscall.EINVAL }
