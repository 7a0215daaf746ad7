package quorum

import (
	"testing"

	"github.com/kcoord/kcoord/test/rig"
)

const group = "g"

func TestMain(m *testing.M) { rig.Main(m) }

func expectOffset(t *testing.T, c *rig.Cluster, topic string, want int64) {
	t.Helper()
	if got := c.Offset(group, topic); got != want {
		t.Errorf("the offset is %d, want %d", got, want)
	}
}
