// Package panicstest turns on the recovery of panics for one test.
package panicstest

import (
	"sync/atomic"
	"testing"

	"github.com/kcoord/kcoord/internal/panics"
)

// Expect fails the test unless the test causes exactly the given numbers of recovered and fatal panics. The test must not run in
// parallel.
func Expect(t testing.TB, recovered, fatal int32) {
	var gotRecovered, gotFatal atomic.Int32
	panics.SetHandler(&panics.Handler{
		Recovered: func(panics.Panic) { gotRecovered.Add(1) },
		Fatal:     func(panics.Panic) { gotFatal.Add(1) },
	})
	t.Cleanup(func() {
		panics.SetHandler(nil)
		if r, f := gotRecovered.Load(), gotFatal.Load(); r != recovered || f != fatal {
			t.Errorf("%d recovered and %d fatal panics, want %d and %d", r, f, recovered, fatal)
		}
	})
}
