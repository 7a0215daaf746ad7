package clienttest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/launch"
)

// executable is the path of kcoord. The first test that needs kcoord builds it.
var executable string

var build = sync.OnceValue(func() error { return launch.Build(executable) })

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	folder, err := os.MkdirTemp("", "kcoord-clienttest-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(folder)
	executable = filepath.Join(folder, "kcoord")
	parallel()
	return m.Run()
}

// parallel lets more tests run at the same time than there are cores, because tests mostly wait for timers of the
// clients. If the command line sets the flag -parallel, its value stays.
func parallel() {
	explicit := false
	flag.Visit(func(f *flag.Flag) { explicit = explicit || f.Name == "test.parallel" })
	if !explicit {
		_ = flag.Set("test.parallel", "8")
	}
}

// slow reports whether SLOW_TESTS is set, as in .ci/run. The tests that kill kcoord then take longer.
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
const waitLimit = 40 * time.Second

// until waits until a condition returns nil. After the time limit it fails the test with the condition's last error.
func until(t testing.TB, what string, holds func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	err := holds()
	for pause(ctx) && err != nil {
		err = holds()
	}
	if err != nil {
		t.Fatalf("gave up waiting until %s after %s: %v", what, waitLimit, err)
	}
}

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
