// Package rig runs kcoord and Kafka as real processes, for tests.
//
// A test gets a Broker from Dev, Kafka or NewBrokers, and puts kcoord in front of it with NewSidecar, NewGateway
// or a Layout. These functions start nothing, so the test can change fields first:
//
//	brokers := rig.NewBrokers(t, 3, nil)
//	sidecars := rig.Sidecars(brokers, nil)
//	brokers.Start()
//	sidecars.Form()
//
// A Site holds the brokers and the kcoords of any layout, and StartSite starts one. A suite embeds it, and adds its own
// clients.
//
// Processes end with the test, and their logs are shown if it fails. TestMain must call Main, and a main function must
// call Program. Apache Kafka needs Java and Maven.
//
// Functions without an error result fail the test. An Address sends each request once. A Cluster retries as a client
// does, so that an unexpected election fails no test.
//
// If KCOORD_BIN is set, tests run this executable instead of building one.
package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/launch"
)

// patience limits the wait for something that must happen, even on an overloaded machine.
const patience = 2 * time.Minute

// Main runs the tests of a package. Then it removes what they share.
func Main(m *testing.M) { Program(func(T) { m.Run() }) }

var build = sync.OnceValues(func() (string, error) {
	if file := os.Getenv("KCOORD_BIN"); file != "" {
		return file, nil
	}
	file := filepath.Join(Shared().TempDir(), "kcoord")
	return file, launch.Build(file)
})

// Executable returns the path of the current build of kcoord.
func Executable(t T) string {
	t.Helper()
	file, err := build()
	Check(t, err)
	return file
}

// command returns a kcoord command that ignores the settings in the environment.
func command(ctx context.Context, t T, file string, args []string) *exec.Cmd {
	t.Helper()
	if file == "" {
		file = Executable(t)
	}
	cmd := exec.CommandContext(ctx, file, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "KCOORD_") })
	endWithParent(cmd)
	return cmd
}

// Run runs a kcoord command and returns its output. The error contains the output, too.
func Run(t T, args ...string) (string, error) {
	t.Helper()
	return run(t, "", args)
}

func run(t T, file string, args []string) (string, error) {
	t.Helper()
	if file == "" {
		file = Executable(t) // the build does not count towards the time limit
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	out, err := command(ctx, t, file, args).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("kcoord %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// MustRun runs a kcoord command that must succeed.
func MustRun(t T, args ...string) {
	t.Helper()
	_, err := Run(t, args...)
	Check(t, err)
}

// Check ends the test if err is not nil.
func Check(t T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Retry repeats a function until it succeeds. The goal names the thing or the state that it waits for.
func Retry(t T, goal string, try func() error) {
	t.Helper()
	// The pauses grow, because the attempts take CPU from the processes that the test waits for.
	for began := time.Now(); ; time.Sleep(min(20*time.Millisecond+time.Since(began)/20, 250*time.Millisecond)) {
		err := try()
		if err == nil {
			return
		}
		if time.Since(began) > patience {
			t.Fatalf("gave up after %s: %s: %v", patience, goal, err)
		}
	}
}

// Await waits until a condition holds.
func Await(t T, goal string, holds func() bool) {
	t.Helper()
	Retry(t, goal, func() error {
		if !holds() {
			return errors.New("it did not happen")
		}
		return nil
	})
}

// InBackground runs a function until stop is called or the test ends. Both cancel its context, and wait for it.
func InBackground(t T, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// transcript collects the output of a process.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *transcript) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *transcript) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}
