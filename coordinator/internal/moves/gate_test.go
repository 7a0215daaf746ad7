package moves

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestGateKeepsTheKindsApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		ends := []func(){g.begin(true), g.begin(true)}
		var hasBegun atomic.Bool
		go func() {
			defer g.begin(false)()
			hasBegun.Store(true)
		}()
		for _, end := range ends {
			synctest.Wait()
			if hasBegun.Load() {
				t.Error("a group in use moves beside a batch")
			}
			end()
		}
	})
}
