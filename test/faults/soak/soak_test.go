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
		seed: 1, duration: 6 * time.Second, rounds: 2, connections: 100, groups: 10, offsets: 1000,
		heartbeatEvery: time.Second, commitEvery: time.Second, fetchEvery: time.Second,
	})
	if err != nil {
		t.Error(err)
	}
}
