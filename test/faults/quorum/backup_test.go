//go:build !kafka

package quorum

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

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
