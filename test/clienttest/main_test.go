package clienttest

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// slow reports whether SLOW_TESTS is set. The tests that kill kcoord then take longer.
var slow = os.Getenv("SLOW_TESTS") != ""

// killsOf returns how often a test kills kcoord. With SLOW_TESTS this is the given number, and otherwise a lower one.
func killsOf(all int) int {
	switch {
	case slow:
		return all
	case testing.Short():
		return 2
	default:
		return all / 3
	}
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
