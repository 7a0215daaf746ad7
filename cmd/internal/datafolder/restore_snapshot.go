package datafolder

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// IsSnapshot reports whether a path must be restored with RestoreSnapshot. That is true for a folder, and for the path of a log
// that an interrupted restore has moved away.
func IsSnapshot(path string) bool {
	info, err := os.Stat(path)
	return (err == nil && info.IsDir()) || pebblelog.HasDatabase(vfs.Default, filepath.Clean(path))
}

// RestoreSnapshot is like RestoreBackup, but path names a copy of a data folder, or the LogFolder inside such a copy. If folder
// is that copy itself, or has the same log, RestoreSnapshot restores folder in place. In that case, a folder that was formatted
// for a quorum keeps its node id: see Staged.Commit.
func RestoreSnapshot(folder, path string, node int32) (d backup.Description, m *Membership, err error) {
	snapshot, err := findSnapshot(path)
	if err != nil {
		return d, nil, err
	}
	log := filepath.Join(snapshot, LogFolder)
	switch {
	case pebblelog.HasDatabase(vfs.Default, folder):
		return d, nil, usererror.Errorf("%s is the log of a data folder: set --data to the folder that contains it", folder)
	case isSameFolder(snapshot, folder), hasSameLog(snapshot, folder):
		d, m, err = restoreInPlace(folder, node)
	case pebblelog.HasDatabase(vfs.Default, filepath.Join(folder, LogFolder)):
		return d, nil, usererror.Errorf("the data folder %s may have newer data than %s: restore beside it with another --data; if it is itself the snapshot, run %s",
			folder, path, shell.Command("kcoord backup restore %s --data %s", folder, folder))
	case errors.Is(pebblelog.CheckUnlocked(vfs.Default, log), storage.ErrLocked): // ignore other errors of CheckUnlocked: it may fail just because the snapshot is read-only
		return d, nil, usererror.Errorf("the data folder %s is in use: stop its kcoord first, or run kcoord backup save", snapshot)
	default:
		d, m, err = restoreInto(folder, node, func(s *Staged) (backup.Description, error) { return s.copySnapshot(snapshot) })
	}
	if errors.Is(err, storage.ErrLocked) {
		err = usererror.Errorf("the data folder %s is in use: stop its kcoord first", folder)
	}
	return d, m, err
}

// findSnapshot returns the data folder that a path names.
func findSnapshot(path string) (string, error) {
	log, parent := filepath.Clean(path), filepath.Join(path, "..")
	switch {
	case pebblelog.HasDatabase(vfs.Default, filepath.Join(path, LogFolder)):
		return path, nil
	case !pebblelog.HasDatabase(vfs.Default, log):
		return "", usererror.Errorf("%s has no data of kcoord: name a file from kcoord backup save, or a copy of a data folder", path)
	case filepath.Base(log) == LogFolder, isSameFolder(log, filepath.Join(parent, LogFolder)):
		return parent, nil
	}
	return "", usererror.Errorf("%s is a log without its data folder: name a copy of the whole folder, or use kcoord downgrade restore", path)
}

func isSameFolder(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// hasSameLog reports whether the logs of two data folders have the same files.
func hasSameLog(a, b string) bool {
	logA, logB := os.DirFS(filepath.Join(a, LogFolder)), os.DirFS(filepath.Join(b, LogFolder))
	return hasFiles(logA, logB) && hasFiles(logB, logA)
}

func hasFiles(folder, wanted fs.FS) bool {
	err := fs.WalkDir(wanted, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == "LOCK" {
			return err
		}
		want, wantErr := fs.ReadFile(wanted, name)
		got, err := fs.ReadFile(folder, name)
		if !bytes.Equal(got, want) {
			return fs.ErrNotExist
		}
		return cmp.Or(wantErr, err)
	})
	return err == nil
}

// restoreInPlace replaces the log with a checked copy of itself, so an interruption loses nothing.
func restoreInPlace(folder string, node int32) (d backup.Description, m *Membership, err error) {
	meta, err := readMeta(folder)
	if err != nil {
		return d, nil, err
	}
	if old, err := parseMembership(meta); err == nil && node >= 0 && node != old.NodeID {
		return d, nil, OtherNodeError(folder, old.NodeID, int(node))
	}
	s, err := stage(folder, func(s *Staged) (err error) {
		d, err = s.copySnapshot(folder)
		return err
	})
	if err != nil {
		return d, nil, err
	}
	d.Contents, d.Saved = s.Contents, s.Contents.LatestRecord
	if m, err = s.Commit(); err == nil && m == nil && node >= 0 {
		m = newQuorum(node)
		err = writeMembership(folder, *m)
	}
	return d, m, errors.Join(err, s.Close())
}

// copySnapshot fills s with a copy of the log in the data folder snapshot, and returns a description of that folder.
func (s *Staged) copySnapshot(snapshot string) (d backup.Description, err error) {
	meta, err := readMeta(snapshot)
	if err != nil {
		return d, err
	}
	d.KafkaCluster = meta[meta.brokersKey()]
	if meta.isFormatted() {
		d.Quorum = meta[clusterKey]
	}
	if d.Shards, err = readShards(snapshot, ShardsFile); err != nil {
		return d, err
	}
	if d.TxnShards, err = readShards(snapshot, TxnShardsFile); err != nil {
		return d, err
	}
	_, err = s.copyLog(filepath.Join(snapshot, LogFolder))
	d.CoordinatorEpoch = max(s.epoch, StoredEpoch(snapshot))
	return d, err
}

func readShards(folder, name string) (int, error) {
	file := filepath.Join(folder, name)
	text, err := readNumber(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}
	shards, err := strconv.Atoi(text)
	if err != nil || shards <= 0 {
		return 0, usererror.Errorf("%s is missing or has no number of shards: copy the whole data folder, or write the number into that file (50, unless you changed this setting)", file)
	}
	return shards, nil
}
