package quorum

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

const group = "g"

func TestMain(m *testing.M) {
	slow.Overlap(5)
	rig.Main(m)
}

func expectOffset(t *testing.T, c *rig.Cluster, topic string, want int64) {
	t.Helper()
	if got := c.Offset(group, topic); got != want {
		t.Errorf("the offset is %d, want %d", got, want)
	}
}

// startWithOffset starts a quorum whose voters all have offset 1000 of a new topic.
func startWithOffset(t *testing.T, settings rig.Settings) (c *rig.Cluster, topic string) {
	t.Helper()
	b := rig.Dev(t)
	topic, c = b.NewTopic(), rig.StartQuorum(b, settings)
	c.Commit(group, topic, 1000)
	c.AwaitReplication()
	return c, topic
}
