package shard_test

import (
	"errors"
	"testing"

	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/storage"
)

// TestReadWithoutLease checks that a read waits for its own confirmation, and that later replies do not overtake it.
func TestReadWithoutLease(t *testing.T) {
	h := newHarness()
	h.Log.Hold()
	h.Log.SetCurrent(false)
	h.Ask("write", ask{op: "put", box: "b", args: "x=1"})
	h.Ask("first", ask{op: "get", box: "b", args: "x"})
	h.Ask("second", ask{op: "get", box: "b", args: "x"})
	h.Log.SetCurrent(true)
	h.Ask("leased", ask{op: "get", box: "b", args: "x"})
	for _, want := range []int{1, 2, 4} {
		h.Log.Release(1)
		h.Log.Sync()
		if len(h.Replies) != want {
			t.Fatalf("want %d replies: %+v", want, h.Replies)
		}
	}
}

func TestDeposedShardStaysClosed(t *testing.T) {
	h := coldBox()
	h.Log.SetCurrent(false)
	h.Log.FailNext(storage.ErrDeposed, false)
	h.Ask("stale", ask{op: "get", box: "big", args: "r0"})
	h.Log.Sync()
	h.Log.SetCurrent(true)
	h.Ask("later", ask{op: "get", box: "big", args: "r0"})
	for _, name := range []string{"stale", "later"} {
		if got := h.Replies[name]; !errors.Is(got.Err, shard.ErrFailed) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestDeposedDuringLoad(t *testing.T) {
	h := coldBox()
	h.Log.OnLoad(func(string, int) error { return storage.ErrDeposed })
	h.Ask("read", ask{op: "get", box: "big", args: "r0"})
	if got := h.Replies["read"]; !errors.Is(got.Err, shard.ErrFailed) {
		t.Errorf("%+v", got)
	}
}
