package rig

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
)

// T owns processes and folders. It is the part of testing.TB that the rig needs.
type T interface {
	Cleanup(func())
	Context() context.Context
	Failed() bool
	Fatal(args ...any)
	Fatalf(format string, args ...any)
	Helper()
	Logf(format string, args ...any)
	TempDir() string
}

// program owns what outlasts a test. It is nil outside of Program.
var program *scope

// Program runs the body of a main function or of TestMain, and then removes the processes and folders of its T.
// After Fatal, SIGINT or SIGTERM it removes them, too, and exits with status 1.
func Program(body func(T)) {
	program = &scope{}
	program.ctx, program.cancel = context.WithCancel(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		program.end()
		os.Exit(1)
	}()
	defer func() {
		program.end()
		if program.Failed() {
			os.Exit(1)
		}
	}()
	body(program)
}

// Shared returns the owner for processes that several tests use. Its Fatal ends all tests.
func Shared() T {
	if program == nil {
		panic("rig: TestMain must call rig.Main, and main must call rig.Program")
	}
	return program
}

// scope is the T of a whole program.
type scope struct {
	ctx    context.Context
	cancel context.CancelFunc
	failed atomic.Bool

	mu       sync.Mutex
	cleanups []func()
}

func (s *scope) Context() context.Context          { return s.ctx }
func (s *scope) Failed() bool                      { return s.failed.Load() }
func (s *scope) Fatalf(format string, args ...any) { s.Fatal(fmt.Sprintf(format, args...)) }
func (s *scope) Helper()                           {}
func (s *scope) Logf(format string, args ...any)   { fmt.Fprintf(os.Stderr, format+"\n", args...) }

func (s *scope) Fatal(args ...any) {
	s.failed.Store(true)
	fmt.Fprintln(os.Stderr, args...)
	s.end()
	os.Exit(1)
}

func (s *scope) TempDir() string {
	dir, err := os.MkdirTemp("", "kcoord-rig-")
	Check(s, err)
	s.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func (s *scope) Cleanup(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, f)
}

// end takes one cleanup at a time, because a cleanup may call Fatal.
func (s *scope) end() {
	s.cancel()
	for f := s.takeCleanup(); f != nil; f = s.takeCleanup() {
		f()
	}
}

func (s *scope) takeCleanup() (f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := len(s.cleanups) - 1; last >= 0 {
		f, s.cleanups = s.cleanups[last], s.cleanups[:last]
	}
	return f
}
