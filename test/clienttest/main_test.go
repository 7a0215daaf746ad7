package clienttest

import (
	"context"
	"flag"
	"runtime"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/rig"
	"github.com/kcoord/kcoord/test/slow"
)

func TestMain(m *testing.M) {
	// The tests mostly wait for the clients' timers, so more of them can run at once than there are cores.
	if runtime.GOMAXPROCS(0) < 4 {
		_ = flag.Set("test.parallel", "4") // the command line overrides this
	}
	rig.Main(m)
}

// killsOf returns how often a test kills kcoord. With SLOW_TESTS this is the given number, and otherwise a lower one.
func killsOf(all int) int {
	switch {
	case slow.Enabled():
		return all
	case testing.Short():
		return 2
	default:
		return 4 // enough for a member to join and to leave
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
