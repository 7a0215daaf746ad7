package reroute

import (
	"testing"
	"testing/synctest"
	"time"
)

// usedGate returns an assigned gate at which connection 1 has a request in flight.
func usedGate(wake chan struct{}) *Gate {
	g := NewGate(wake)
	g.Set(Assigned)
	g.Enter(1, nil)
	return g
}

// enterLater returns a channel that gets the result of Enter.
func enterLater(g *Gate, conn uint64, stop chan struct{}) chan bool {
	result := make(chan bool, 1)
	go func() { result <- g.Enter(conn, stop) }()
	synctest.Wait()
	return result
}

func TestClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wake := make(chan struct{}, 1)
		expect := func(g *Gate, when string, want bool) {
			t.Helper()
			if g.IsClaimed() != want {
				t.Errorf("%s: the claim is %t", when, !want)
			}
		}
		g := NewGate(wake)
		g.Set(Assigned)
		expect(g, "without a producer", false)
		g.Enter(1, nil)
		expect(g, "with a producer", true)
		g.Set(Unrouted)
		expect(g, "without a route", false)
		g.Set(Draining)
		expect(g, "with a request in flight", true)
		<-wake
		g.Leave()
		expect(g, "after its response", false)
		if len(wake) == 0 {
			t.Error("the end of the claim is not signaled")
		}

		g = usedGate(wake)
		g.Set(Draining)
		time.Sleep(maxDrain)
		expect(g, "if the broker does not answer", false)
	})
}

func TestHeldRequest(t *testing.T) {
	for name, tc := range map[string]struct {
		event       func(g *Gate, stop chan struct{})
		isForwarded bool
	}{
		"the broker moves":         {func(g *Gate, _ chan struct{}) { g.Set(Moved) }, false},
		"the server stops":         {func(_ *Gate, stop chan struct{}) { close(stop) }, false},
		"the broker stays":         {func(g *Gate, _ chan struct{}) { g.Set(Assigned) }, true},
		"the quorum does not move": {func(*Gate, chan struct{}) { time.Sleep(MaxHold) }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			g, stop := usedGate(nil), make(chan struct{})
			g.Set(Draining)
			result := enterLater(g, 2, stop)
			if len(result) > 0 {
				t.Fatalf("%s: the request is not held", name)
			}
			tc.event(g, stop)
			synctest.Wait()
			if len(result) == 0 || <-result != tc.isForwarded {
				t.Errorf("%s: the request is still held, or its result is not %t", name, tc.isForwarded)
			}
		})
	}
}

func TestConnectionsAfterAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := usedGate(nil)
		g.Set(Moved)
		time.Sleep(time.Hour)
		if !g.Enter(2, nil) {
			t.Error("a new connection is refused")
		}
		if g.Enter(1, nil) {
			t.Error("a connection from before the move is served")
		}
		time.Sleep(refreshTime / 2)
		if g.Enter(3, nil) {
			t.Error("the refused producer is served after it has reconnected")
		}
		time.Sleep(refreshTime / 2)
		if !g.Enter(4, nil) {
			t.Error("a producer that keeps coming back is never served")
		}
	})
}
