package datafolder

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/storage/raftlog"
)

// usedVoter returns the folder of a voter, and a checkpoint in it. The coordinator epoch became 1000 after the checkpoint.
func usedVoter(t *testing.T) (folder, checkpoint string) {
	folder = t.TempDir()
	checkpoint = filepath.Join(folder, "checkpoint")
	if err := Format(folder, Membership{ClusterID: "old", NodeID: 2, DirectoryID: RandomUUID(), Static: true}); err != nil {
		t.Fatal(err)
	}
	s, err := raftlog.Open(filepath.Join(folder, LogFolder), nil, raftlog.Options{Checkpoints: folder})
	if err != nil {
		t.Fatal(err)
	}
	at := raftlog.Position{Term: 1}
	term, err := s.Lead(at.Term, func(data []byte) {
		at.Index++
		if err := s.Apply(at, data, nil); err != nil {
			t.Fatal(err)
		}
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = term.Checkpoint(checkpoint)
	_, raiseErr := term.RaiseEpoch(1000)
	if err := errors.Join(err, raiseErr, s.Close()); err != nil {
		t.Fatal(err)
	}
	return folder, checkpoint
}

func restoreCheckpoint(folder, checkpoint string) error {
	u, err := StageUndo(folder, checkpoint)
	if err != nil {
		return err
	}
	_, err = u.Commit()
	return errors.Join(err, u.Close())
}

func TestInterruptedRestoreOfVoter(t *testing.T) {
	folder, checkpoint := usedVoter(t)
	if _, err := leaveQuorum(folder); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadMembership(folder); err == nil || !strings.Contains(err.Error(), "kcoord downgrade restore") {
		t.Errorf("a start during the restore: %v", err)
	}
	for range 2 {
		if err := restoreCheckpoint(folder, checkpoint); err != nil {
			t.Fatal(err)
		}
	}
	if m, err := ReadMembership(folder); err != nil || m.ClusterID == "old" || m.NodeID != 2 || !m.Standalone {
		t.Errorf("after the restore: %+v, %v", m, err)
	}
	if epoch, err := NextEpoch(folder, 0); epoch != 1001 {
		t.Errorf("the next epoch is %d: %v", epoch, err)
	}
}

func TestRestoreOfDamagedVoter(t *testing.T) {
	for _, pattern := range []string{"*.sst", "*"} {
		folder, checkpoint := usedVoter(t)
		files, err := filepath.Glob(filepath.Join(folder, LogFolder, "db", pattern))
		for _, f := range files { // the checkpoint has hard links to these files
			data, readErr := os.ReadFile(f)
			clear(data)
			err = errors.Join(err, readErr, os.Remove(f), os.WriteFile(f, data, 0o644))
		}
		if err == nil {
			err = restoreCheckpoint(folder, checkpoint)
		}
		if err != nil {
			t.Errorf("%s: %v", pattern, err)
		}
	}
}
