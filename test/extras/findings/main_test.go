//go:build kafka && full

package findings

import (
	"errors"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	healthyTime = flag.Duration("healthy", 3*time.Minute, "the least time that the applications run before the accidents")
	pauseTime   = flag.Duration("pause", 30*time.Second, "how long the broker pauses; after a minute, groups really are stuck")
)

const (
	oldKafka = "3.9.1"
	// patience limits the wait for the applications, even on an overloaded machine.
	patience = 5 * time.Minute
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestApplications(t *testing.T) {
	for _, version := range []string{oldKafka, rig.KafkaVersion} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, version)
			s.planApplications()
			for _, o := range s.observers {
				o.start()
			}
			s.startApplications()
			s.runHealthy()
			s.checkHistories()
			s.runAccidents()
			s.checkHistories()
		})
	}
}

// within repeats a function until it succeeds or the time is over. It tries less often than rig.Retry, because dozens
// of calls wait at the same time.
func within(limit time.Duration, try func() error) error {
	for began := time.Now(); ; time.Sleep(2 * time.Second) {
		err := try()
		if err == nil {
			return nil
		}
		if time.Since(began) > limit {
			return fmt.Errorf("after %s: %w", limit, err)
		}
	}
}

// every calls a function in the background until the test ends.
func every(t *testing.T, interval time.Duration, f func()) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for {
			select {
			case <-t.Context().Done():
				return
			case <-time.After(interval):
				f()
			}
		}
	})
}

// concurrently calls a function for all items at once.
func concurrently[T any](items []T, f func(T) error) error {
	errs := make([]error, len(items))
	var running sync.WaitGroup
	for i, item := range items {
		running.Go(func() { errs[i] = f(item) })
	}
	running.Wait()
	return errors.Join(errs...)
}

func formatTime(at time.Time) string { return at.UTC().Format(time.TimeOnly) }
