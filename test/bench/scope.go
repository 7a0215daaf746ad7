//go:build linux

package main

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// scope owns the processes of one mode. As in a subtest, Fatal ends only the calling goroutine.
type scope struct {
	rig.T
	failed atomic.Bool

	mu       sync.Mutex // a signal ends the scope from another goroutine
	cleanups []func()
}

func newScope(parent rig.T) *scope {
	s := &scope{T: parent}
	parent.Cleanup(s.end)
	return s
}

// run calls a function and then the cleanups. It reports whether all of them succeeded.
func (s *scope) run(f func()) bool {
	if !returns(f) {
		s.failed.Store(true)
	}
	s.end()
	return !s.Failed()
}

// separately runs a part of a mode, and then ends the processes that this part has started. If it fails, so does the mode.
func (b *bench) separately(name string, part func(own *bench)) {
	own, owner := *b, newScope(b.t)
	own.t = owner
	if !owner.run(func() { part(&own) }) {
		b.t.Fatalf("%s has failed", name)
	}
}

// returns calls a function, and reports whether it returned instead of calling Fatal.
func returns(f func()) (ok bool) {
	var running sync.WaitGroup
	running.Go(func() { f(); ok = true })
	running.Wait()
	return ok
}

func (s *scope) end() {
	s.mu.Lock()
	cleanups := s.cleanups
	s.cleanups = nil
	s.mu.Unlock()
	for _, f := range slices.Backward(cleanups) {
		returns(f)
	}
}

func (s *scope) Cleanup(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, f)
}

func (s *scope) Failed() bool                      { return s.failed.Load() }
func (s *scope) Fatalf(format string, args ...any) { s.Fatal(fmt.Sprintf(format, args...)) }

func (s *scope) Fatal(args ...any) {
	s.failed.Store(true)
	s.Logf("%s", fmt.Sprint(args...))
	runtime.Goexit()
}

func (s *scope) TempDir() string {
	dir := s.T.TempDir()
	s.Cleanup(func() { _ = os.RemoveAll(dir) }) // Kafka writes gigabytes
	return dir
}
