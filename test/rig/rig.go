// Package rig runs kcoord and Kafka as real processes, for tests.
//
// A test gets a Broker from Dev or Kafka, and puts a Cluster of gateways in front of it with StartAlone or StartQuorum.
// Processes end with the test, and their logs are shown if it fails. The package's TestMain must call Main.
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

// sharedDir holds the files that outlast a test.
var sharedDir string

// Main runs the tests of a package. Then it removes the executable and the Kafka broker that they share.
func Main(m *testing.M) {
	var err error
	if sharedDir, err = os.MkdirTemp("", "kcoord-rig-"); err != nil {
		panic(err)
	}
	m.Run()
	stopKafka()
	_ = os.RemoveAll(sharedDir)
}

var build = sync.OnceValues(func() (string, error) {
	if file := os.Getenv("KCOORD_BIN"); file != "" {
		return file, nil
	}
	file := filepath.Join(sharedDir, "kcoord")
	return file, launch.Build(file)
})

// command returns a kcoord command that ignores the settings in the environment.
func command(ctx context.Context, t testing.TB, args ...string) *exec.Cmd {
	t.Helper()
	if sharedDir == "" {
		t.Fatal("TestMain must call rig.Main")
	}
	file, err := build()
	Check(t, err)
	cmd := exec.CommandContext(ctx, file, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "KCOORD_") })
	endWithParent(cmd)
	return cmd
}

// Run runs a kcoord command and returns its output. The error contains the output, too.
func Run(t testing.TB, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	out, err := command(ctx, t, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("kcoord %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// MustRun runs a kcoord command that must succeed.
func MustRun(t testing.TB, args ...string) {
	t.Helper()
	_, err := Run(t, args...)
	Check(t, err)
}

// Check ends the test if err is not nil.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Retry repeats a function until it succeeds. The goal completes the words "waited for".
func Retry(t testing.TB, goal string, try func() error) {
	t.Helper()
	tick := time.Tick(20 * time.Millisecond)
	for began := time.Now(); ; <-tick {
		err := try()
		if err == nil {
			return
		}
		if time.Since(began) > patience {
			t.Fatalf("waited %s for %s: %v", patience, goal, err)
		}
	}
}

// Await waits until a condition holds. The goal completes the words "waited for".
func Await(t testing.TB, goal string, holds func() bool) {
	t.Helper()
	Retry(t, goal, func() error {
		if !holds() {
			return errors.New("it did not happen")
		}
		return nil
	})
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
