//go:build kafka

package quorum

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// A new topic must not get the offsets of a deleted one, even if no coordinator has seen the deletion.
func TestRecreatedTopic(t *testing.T) {
	quorum := func(b *rig.Broker) *rig.Cluster { return rig.StartQuorum(b, nil) }
	kill := func(_ *testing.T, c *rig.Cluster) { c.Kill() }
	for _, tc := range []struct {
		name      string
		start     func(*rig.Broker) *rig.Cluster
		interrupt func(*testing.T, *rig.Cluster)
	}{
		{"no leader", quorum, killMajority},
		{"stopped quorum", quorum, kill},
		{"stopped single kcoord", rig.StartAlone, kill},
		{"restored backup", rig.StartAlone, replaceWithBackup},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := rig.Kafka(t)
			topic, kept, c := b.NewTopic(), b.NewTopic(), tc.start(b)
			downgrade(c)
			c.Commit(group, kept, 7)
			c.Commit(group, topic, 1000)
			tc.interrupt(t, c)
			b.RecreateTopic(topic)
			for _, n := range c.Nodes {
				rig.Await(t, n.String()+" to notice the deletion", func() bool {
					return !n.Runs() || strings.Contains(n.Log(), "topics were deleted")
				})
			}
			c.Start()
			expectOffset(t, c, topic, -1)

			c.Commit(group, topic, 5)
			failOver(c)
			expectOffset(t, c, topic, 5)
			expectOffset(t, c, kept, 7)
		})
	}
}

// killMajority keeps the leader running, because it has certainly seen the topics.
func killMajority(t *testing.T, c *rig.Cluster) {
	leader := c.Leader()
	for _, n := range c.Others(leader) {
		n.Kill()
	}
	rig.Await(t, "the leader to resign", func() bool { return !leader.Leads() })
}

func replaceWithBackup(t *testing.T, c *rig.Cluster) {
	n, file := c.Nodes[0], filepath.Join(t.TempDir(), "backup")
	c.Admin("backup", "save", file)
	n.LoseDisk()
	rig.MustRun(t, "backup", "restore", file, "--data", n.Data())
}
