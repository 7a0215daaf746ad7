package main

import (
	"testing"
)

// TestDevDefaults checks that other commands find kcoord dev without flags, and that users can override its defaults.
func TestDevDefaults(t *testing.T) {
	var flags serverFlags
	c, err := flags.load(devDefaults)
	if err != nil || c.Admin != defaultAdmin || c.Group.InitialRebalanceDelay != 0 {
		t.Errorf("%q, %s, %v", c.Admin, c.Group.InitialRebalanceDelay, err)
	}
	t.Setenv("KCOORD_GROUP_INITIAL_REBALANCE_DELAY_MS", "5")
	flags.Admin = new(string)
	c, err = flags.load(devDefaults)
	if err != nil || c.Admin != "" || c.Group.InitialRebalanceDelay.Milliseconds() != 5 {
		t.Errorf("with other settings: %q, %s, %v", c.Admin, c.Group.InitialRebalanceDelay, err)
	}
}
