package quorum

import (
	"fmt"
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

// commitForMany commits an offset for 20 new groups, and returns their ids.
func commitForMany(c *rig.Cluster, topic string, offset int64) (groups []string) {
	for i := range 20 {
		groups = append(groups, fmt.Sprint("team-", i))
		c.Commit(groups[i], topic, offset)
	}
	return groups
}

func expectOffsets(t *testing.T, at rig.Address, groups []string, topic string, want int64) {
	t.Helper()
	for _, id := range groups {
		var got int64
		rig.Retry(t, "the offset of "+id, func() (err error) {
			got, err = at.Offset(id, topic)
			return err
		})
		if got != want {
			t.Errorf("%s has the offset %d at %s, want %d", id, got, at, want)
		}
	}
}
