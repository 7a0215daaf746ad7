package stacks

import (
	"runtime/debug"
	"testing"
	"unsafe"
)

// The runtime moves a stack to enlarge it, and that changes the addresses of local variables.
func TestGrownStackStaysInPlace(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the collector shrinks stacks
	hasMoved := make(chan bool)
	go func() {
		Grow()
		var local byte
		before := uintptr(unsafe.Pointer(&local))
		descend(16)
		hasMoved <- uintptr(unsafe.Pointer(&local)) != before
	}()
	if <-hasMoved {
		t.Error("16 KiB of frames have moved the stack")
	}
}

func descend(kib int) {
	var frame [1 << 10]byte
	if kib > 1 {
		descend(kib - 1)
	}
	use(frame[:])
}
