package shard_test

import (
	"testing"

	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

// TestPanicDoesNotReachTheCaller matters because callers such as net/http recover from all panics.
func TestPanicDoesNotReachTheCaller(t *testing.T) {
	panicstest.Expect(t, 0, 1)
	h := coldBox()
	h.Log.OnLoad(func(string, int) error { panic("bug") })
	h.Ask("read", ask{op: "get", box: "big", args: "r0"})
}
