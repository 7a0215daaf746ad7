//go:build kafka && full

package compat

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestReleaseKeepsTheOwnerOfNewNames lets a node of the latest release lead a quorum that has stored who gets new groups. The
// release ignores that choice, but keeps it.
func TestReleaseKeepsTheOwnerOfNewNames(t *testing.T) {
	b := rig.Kafka(t)
	topic := b.NewTopic()
	c := rig.StartQuorum(b, nil)
	c.Admin("groups", "give-back", ".*", "--yes")
	expectOwner := func(group, owner string) {
		t.Helper()
		c.Commit(topic+group, topic, 1)
		awaitOutput(t, c, topic+group, "groups", "list", "--owner", owner)
	}

	old, current := c.Nodes[0], c.Nodes[1]
	old.Stop()
	old.Executable = rig.BuildRelease(t, rig.LatestRelease)
	c.Start()
	c.TransferTo(current)
	expectOwner("-before", "broker")

	c.TransferTo(old)
	expectOwner("-old", "kcoord")
	c.Do("a backup", func(*rig.Node) error {
		_, err := old.Admin("backup", "save", filepath.Join(t.TempDir(), "kcoord.backup"))
		return err
	})
	c.Do("a give-back", func(*rig.Node) error {
		out, err := current.Admin("groups", "give-back", ".*", "--yes")
		if err == nil && strings.Contains(out, "New groups") {
			t.Errorf("the release cannot store who gets new groups, but the command says:\n%s", out)
		}
		return err
	})

	old.Stop()
	old.Executable = ""
	c.Start()
	c.TransferTo(old)
	expectOwner("-after", "broker")
}
