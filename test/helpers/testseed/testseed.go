// Package testseed gives randomized tests a seed that can be replayed. They share the variable RAPID_SEED with the
// property tests.
package testseed

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Of returns RAPID_SEED, which is 1 by default, and logs it. For 0 it chooses a random seed.
func Of(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("RAPID_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("RAPID_SEED must be a whole number: %v", err)
	}
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("repeat this test with RAPID_SEED=%d", seed)
	return seed
}
