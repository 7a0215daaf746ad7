package clienttest

import (
	"context"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

func TestMain(m *testing.M) {
	slow.Overlap(12)
	rig.Main(m)
}

// killsOf returns how often a test kills kcoord. With SLOW_TESTS this is the given number, and otherwise a lower one.
func killsOf(all int) int {
	return slow.Pick(3, all)
}

// waitLimit is the time limit for conditions. Only failures reach it.
const waitLimit = 2 * time.Minute

// pause waits a moment before the next attempt. It returns false if ctx has ended.
func pause(ctx context.Context) bool {
	again := time.NewTimer(20 * time.Millisecond)
	defer again.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-again.C:
		return true
	}
}
