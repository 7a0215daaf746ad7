package stacks

// grownFrame is the size of a frame that makes a new goroutine's stack grow to 32 KiB.
const grownFrame = 20 << 10

// Grow enlarges the caller's stack in one step. Call it early in a new goroutine that will use a shard or read the log. Otherwise
// the runtime doubles the stack several times, and each time it must adjust many frames.
//
//go:noinline
func Grow() {
	var frame [grownFrame]byte
	use(frame[:])
}

// use keeps the compiler from removing a variable.
//
//go:noinline
func use([]byte) {}
