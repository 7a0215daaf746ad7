//go:build full

package main

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) {
	if os.Getenv("SOAK_ROLE") == "bad" {
		if err := misbehave(context.Background(), os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	rig.Main(m)
}

// TestSoak runs soak for a short time, with every fault at least once. It checks errors and leaks, but no times.
func TestSoak(t *testing.T) {
	err := soak(t, plan{
		seed: 1, duration: 9 * time.Second, rounds: 3, connections: 100, groups: 10, offsets: 1000,
		heartbeatEvery: time.Second, commitEvery: time.Second, fetchEvery: time.Second,
	})
	if err != nil {
		t.Error(err)
	}
}

// TestFaultsAreCountedInTheirPhase uses a fault that each client causes once, as soon as the phase starts.
func TestFaultsAreCountedInTheirPhase(t *testing.T) {
	bad, err := startBadClients()
	rig.Check(t, err)
	defer func() { rig.Check(t, bad.stop()) }()
	const name = "sends nothing"
	var total int64
	for range 5 {
		before, err := bad.send(command{Addr: bad.brokers.Server, Only: name})
		rig.Check(t, err)
		if before.Counts[name] != total {
			t.Fatalf("the count is %d at the start of a phase, but was %d after the last one", before.Counts[name], total)
		}
		rig.Check(t, bad.awaitFaults(t.Context(), name, before))
		after, err := bad.send(command{})
		rig.Check(t, err)
		total = after.Counts[name]
	}
}
