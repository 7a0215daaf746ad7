package kafka

import (
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

var busyGoroutine = regexp.MustCompile(`^goroutine \d+ \[(running|runnable|syscall|preempted|sync\.Mutex|GC)`)

// awaitIdleReaders waits until the reader of each connection is blocked. A client can get its response before that. If the role
// changed then, its next request would count as queued, and keep the old role: see directConn.nextFrame.
func awaitIdleReaders() {
	isBusyReader := func(stack string) bool {
		isReader := strings.Contains(stack, "Conn).serve(") || strings.Contains(stack, "created by iter.Pull") // see package stacks
		return isReader && busyGoroutine.MatchString(stack)
	}
	stacks := make([]byte, 4<<20)
	for slices.ContainsFunc(strings.Split(string(stacks[:runtime.Stack(stacks, true)]), "\n\n"), isBusyReader) {
		time.Sleep(time.Millisecond)
	}
}
