//go:build kafka

package quorum

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestStalledDisk(t *testing.T) {
	t.Parallel() // it mostly waits
	c, topic := startWithOffset(t, nil)
	stalled := c.Leader()
	stalled.StallDisk()
	c.Commit(group, topic, 1001)
	rig.Await(t, "the node to report the stall", func() bool {
		return strings.Contains(stalled.Log(), "the disk is stalled") && stalled.Probe("/readyz") != nil
	})
	expectOffset(t, c, topic, 1001)
}
