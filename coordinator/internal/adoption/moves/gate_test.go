package moves

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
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

func TestGateOutwaitsStuckWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := newGate(), time.Now()
		defer g.begin(true)()
		for _, areIdle := range []bool{false, true, false} {
			g.begin(areIdle)()
		}
		if waited := time.Since(began); waited != maxGateWait {
			t.Errorf("the others have waited for %v", waited)
		}
	})
}
