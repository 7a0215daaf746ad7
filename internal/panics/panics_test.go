package panics_test

import (
	"errors"
	"testing"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
	"github.com/kcoord/kcoord/storage/memlog"
)

func bug() { panic("bug") }

func deepBug(depth int) {
	if depth == 0 {
		bug()
	} else {
		deepBug(depth - 1)
	}
}

// inReply runs f in a reply callback of a shard.
func inReply(t *testing.T, f func()) {
	log := memlog.New(coordinator.Index)
	defer log.Close()
	node, err := coordinator.Open(coordinator.Options{Backend: log, Shards: 1, TxnShards: 1})
	if err != nil {
		t.Fatal(err)
	}
	node.Close() // a closed shard replies on the caller's goroutine
	node.Group(group.Describe{Group: "g"}, func(group.Response, error) { f() })
}

func TestWhichPanicsAreFatal(t *testing.T) {
	for name, c := range map[string]struct {
		run   func(*testing.T)
		fatal int32
	}{
		"handler":            {func(*testing.T) { bug() }, 0},
		"helper for replies": {func(*testing.T) { group.TxnCommitReply(nil, 0) }, 0},
		"guarded callback":   {func(t *testing.T) { inReply(t, func() { panics.Catch(bug) }) }, 0},
		"through a shard":    {func(t *testing.T) { inReply(t, func() { deepBug(1000) }) }, 1},
		"storage":            {func(*testing.T) { (*memlog.Backend)(nil).Close() }, 1},
		"second panic":       {func(*testing.T) { defer bug(); (*memlog.Backend)(nil).Close() }, 1},
		"exit":               {func(*testing.T) { defer panics.Exit(); bug() }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			panicstest.Expect(t, 1-c.fatal, c.fatal)
			panics.Catch(func() { c.run(t) })
		})
	}
}

func TestTryReturnsAnError(t *testing.T) {
	panicstest.Expect(t, 1, 0)
	if err := panics.Try(func() error { panic("bug") }); !errors.Is(err, panics.ErrRecovered) {
		t.Error(err)
	}
}

func TestNothingIsRecoveredWithoutHandler(t *testing.T) {
	defer func() { recover() }()
	panics.Catch(func() { defer panics.Exit(); bug() })
	t.Error("tests and fuzzers would miss a panic")
}

func TestCatchDoesNotAllocate(t *testing.T) {
	panicstest.Expect(t, 0, 0)
	if n := testing.AllocsPerRun(100, func() { i := 0; panics.Catch(func() { i++ }) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
