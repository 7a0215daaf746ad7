package main

import (
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// TestDevDefaults checks that other commands find kcoord dev without flags, and that users can override its defaults.
func TestDevDefaults(t *testing.T) {
	var flags cli.ServerFlags
	c, err := flags.Load(devDefaults)
	if err != nil || c.Admin != cli.DefaultAdmin || c.Group.InitialRebalanceDelay != 0 {
		t.Errorf("%q, %s, %v", c.Admin, c.Group.InitialRebalanceDelay, err)
	}
	t.Setenv("KCOORD_GROUP_INITIAL_REBALANCE_DELAY_MS", "5")
	flags.Admin = new(string)
	c, err = flags.Load(devDefaults)
	if err != nil || c.Admin != "" || c.Group.InitialRebalanceDelay.Milliseconds() != 5 {
		t.Errorf("with other settings: %q, %s, %v", c.Admin, c.Group.InitialRebalanceDelay, err)
	}
}
