package datafolder

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

func TestDamagedSurvivorIsRefused(t *testing.T) {
	for _, pattern := range []string{"MANIFEST-*", "*.sst"} {
		folder := unconfirmedFollower(t)
		paths, err := filepath.Glob(filepath.Join(folder, LogFolder, "db", pattern))
		mustSucceed(t, err)
		path := paths[len(paths)-1]
		data, err := os.ReadFile(path)
		mustSucceed(t, err)
		data[50] ^= 1
		mustSucceed(t, os.WriteFile(path, data, 0o600))
		_, err = StageSurvivor(folder)
		if !usererror.Is(err) || !strings.Contains(err.Error(), "use another node's") || strings.Contains(err.Error(), "whole data folder") {
			t.Errorf("%s: %v", pattern, err)
		}
	}
}

func TestVoterWithoutLogMustReplaceItsDisk(t *testing.T) {
	folder := t.TempDir()
	mustSucceed(t, writeMembership(folder, *newQuorum(1)))
	mustSucceed(t, ClaimShards(folder, ShardsFile, 50))
	mustSucceed(t, os.Remove(filepath.Join(folder, LogFolder)))
	if err := ClaimShards(folder, ShardsFile, 50); !usererror.Is(err) || !strings.Contains(err.Error(), "replace this node's disk") {
		t.Error(err)
	}
}
