// Package slow keeps long repetitions out of a plain go test. They run if the variable SLOW_TESTS is set.
package slow

import (
	"flag"
	"os"
	"testing"
)

// Enabled reports whether SLOW_TESTS is set. Call it within a test: only then does go test notice that a cached result
// depends on the variable.
func Enabled() bool { return os.Getenv("SLOW_TESTS") != "" }

// Pick returns thorough if SLOW_TESTS is set, and otherwise quick.
func Pick[T any](quick, thorough T) T {
	if Enabled() {
		return thorough
	}
	return quick
}

// LimitChecks lets rapid try 15 inputs instead of 100 until the test ends. It does nothing if SLOW_TESTS is set, or if
// the user has chosen another number. The test must not be parallel, because all tests share the number.
func LimitChecks(t *testing.T) {
	t.Helper()
	const usual, limited = "100", "15"
	checks := flag.Lookup("rapid.checks").Value
	if Enabled() || checks.String() != usual {
		return
	}
	set := func(value string) {
		if err := checks.Set(value); err != nil {
			t.Fatal(err)
		}
	}
	set(limited)
	t.Cleanup(func() { set(usual) })
}
