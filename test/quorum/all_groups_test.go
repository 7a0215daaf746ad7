//go:build !kafka

package quorum

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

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

// TestResetOfAllGroups checks that the broker has the new offsets when the command ends. Its old copies would skip records.
func TestResetOfAllGroups(t *testing.T) {
	b := rig.Dev(t)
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

// TestBackupDuringCommits has no mirror, because a restored kcoord would take missing offsets from there.
func TestBackupDuringCommits(t *testing.T) {
	b := rig.Dev(t)
	topic, n := b.NewTopic(), rig.NewGateway(b, rig.Settings{"offsets.mirror.enable": "false"})
	c := rig.Alone(n)
	c.Start()
	groups, file := commitForMany(c, topic, 1000), filepath.Join(t.TempDir(), "backup")
	cmd := exec.Command(rig.Executable(t), "backup", "save", file, "--admin", n.Settings["admin"])
	cmd.Env = []string{} // kcoord takes settings from the environment
	save := rig.Background(t, "the backup", cmd)
	var latest int64
	for latest == 0 || save.Runs() {
		latest++
		c.Commit(group, topic, latest)
	}
	if !cmd.ProcessState.Success() {
		t.Fatalf("the backup has failed: %s", save.Log())
	}
	expectOffset(t, c, topic, latest)

	n.LoseDisk()
	rig.MustRun(t, "backup", "restore", file, "--data", n.Data())
	c.Start()
	expectOffsets(t, c.Leader().Address, groups, topic, 1000)
}
