//go:build !linux || race

package shortio

import "syscall"

// hasRawCalls is false on systems other than Linux, and with the race detector. The race detector cannot see that a raw read
// happens after the peer's write.
const hasRawCalls = false

func rawCall(uintptr, []byte, bool) (int, syscall.Errno) { return 0, syscall.EINVAL }
