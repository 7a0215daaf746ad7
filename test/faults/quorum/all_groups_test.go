//go:build kafka

package quorum

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestResetOfAllGroups checks that the broker has the new offsets when the command ends. Its old copies would skip records.
func TestResetOfAllGroups(t *testing.T) {
	b := rig.Kafka(t)
	topic, c := b.NewTopic(), rig.StartAlone(b)
	groups := commitForMany(c, topic, 1000)
	for _, id := range groups {
		rig.Await(t, "the mirror of "+id, func() bool {
			offset, err := b.Direct.Offset(id, topic)
			return err == nil && offset == 1000
		})
	}
	c.Kill()
	c.Nodes[0].Settings["offsets.mirror.groups.per.second"] = "1" // so the background work cannot keep up with the reset
	c.Start()

	out, err := c.Leader().Admin("offsets", "reset", "--all-groups", "--all-topics", "--to-earliest", "--yes")
	rig.Check(t, err)
	if applied := strings.Count(out, "Applied to group team-"); applied != len(groups) {
		t.Errorf("the reset has changed %d of %d groups: %s", applied, len(groups), out)
	}
	expectOffsets(t, b.Direct, groups, topic, 0)
	expectOffsets(t, c.Leader().Address, groups, topic, 0)
}
