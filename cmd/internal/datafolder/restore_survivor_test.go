package datafolder

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/raftlog"
)

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// unconfirmedFollower returns the folder of a follower that has stored an offset and the coordinator epoch 1000, but has
// not learned that they are committed.
func unconfirmedFollower(t *testing.T) string {
	folder := t.TempDir()
	mustSucceed(t, Format(folder, Membership{ClusterID: "old", NodeID: 2, DirectoryID: RandomUUID(), Static: true}))
	follower, err := raftlog.Open(filepath.Join(folder, LogFolder), coordinator.Index, raftlog.Options{})
	mustSucceed(t, err)
	leader, err := raftlog.Open(t.TempDir(), coordinator.Index, raftlog.Options{})
	mustSucceed(t, err)
	at := raftlog.Position{Term: 1, Index: 1}
	entries := []raftlog.Entry{{Position: at, Type: 2, Data: []byte("a change of the voters")}}
	mustSucceed(t, leader.Apply(at, nil, nil))
	term, err := leader.Lead(at.Term, func(data []byte) {
		at.Index++
		entries = append(entries, raftlog.Entry{Position: at, Data: data})
		if err := leader.Apply(at, data, nil); err != nil {
			t.Error(err)
		}
	}, nil)
	mustSucceed(t, err)
	_, raiseErr := term.RaiseEpoch(1000)
	log, err := term.Open(0, func(storage.Offset, error) {})
	mustSucceed(t, raiseErr, err)
	offset := storage.Record{Key: []byte{0, 1, 0, 1, 'g', 0, 1, 't', 0, 0, 0, 0}, Value: []byte{0}, Time: time.Now()}
	mustSucceed(t, log.Append([]storage.Record{offset}), term.Close(), leader.Close())
	mustSucceed(t, follower.Append(raftlog.Vote{Term: 1}, entries, true), follower.Close())
	return folder
}

func TestRecoveryKeepsUnconfirmedEntries(t *testing.T) {
	folder := unconfirmedFollower(t)
	for range 2 { // the second time as after a crash just before the new membership is written
		_, err := leaveQuorum(folder)
		mustSucceed(t, err)
		s, err := StageSurvivor(folder)
		mustSucceed(t, err)
		m, err := s.Commit()
		mustSucceed(t, err, s.Close())
		if s.Contents.Offsets != 1 || StoredEpoch(folder) != 1000 || m.ClusterID == "old" || !m.Standalone {
			t.Errorf("recovered %+v with epoch %d as %+v", s.Contents, StoredEpoch(folder), m)
		}
	}
}

func TestInterruptedRestoreOfBackup(t *testing.T) {
	folder := t.TempDir()
	log := filepath.Join(folder, LogFolder)
	restore := func(node int32) error {
		f, err := os.Open("backup/testdata/format1.backup")
		mustSucceed(t, err)
		defer f.Close()
		_, _, err = RestoreBackup(folder, f, node)
		return err
	}
	mustSucceed(t, restore(1), os.Rename(log, log+".restoring")) // undoes the last step
	if _, _, err := RestoreBackup(folder, strings.NewReader("junk"), -1); err == nil {
		t.Fatal("restored junk")
	}
	if _, err := pebblelog.Open(log, coordinator.Index, pebblelog.Options{}); !errors.Is(err, storage.ErrLocked) {
		t.Fatalf("a start after the interruption: %v", err)
	}
	mustSucceed(t, restore(-1))
	if cluster, err := ClusterOf(folder); IsFormatted(folder) || cluster != "kcoord-dev" {
		t.Errorf("the folder is formatted, or has the cluster %q: %v", cluster, err)
	}
	// An interrupted recovery looks similar, but has data.
	mustSucceed(t, os.Rename(log, log+".replaced"), os.Mkdir(log+".restoring", 0o755))
	if restore(-1) == nil {
		t.Error("overwrote an interrupted recovery")
	}
}
