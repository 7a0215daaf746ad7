package datafolder

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// describingFiles are the files that a data folder has besides its log.
var describingFiles = []string{metaFile, ShardsFile, TxnShardsFile, epochFile}

// CheckUnused refuses a folder that was used or formatted. It accepts the remains of an interrupted RestoreBackup.
func CheckUnused(folder string) error {
	log := filepath.Join(folder, LogFolder)
	entries, err := os.ReadDir(log)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return dataFolderError(err)
	}
	hasLog := pebblelog.HasDatabase(vfs.Default, log) || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "LOCK" })
	isDescribed := slices.ContainsFunc(describingFiles, func(name string) bool { return !isMissing(filepath.Join(folder, name)) })
	if hasLog || isDescribed && !pebblelog.IsRestoring(vfs.Default, log) {
		return usererror.Errorf("the data folder %s is already used or formatted: keep it, because it may have newer data than the backup, and restore beside it with another --data", folder)
	}
	return nil
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, os.ErrNotExist)
}

// RestoreBackup restores a backup into an unused folder, which becomes the data folder of a single kcoord. If node is not
// negative, the folder instead belongs to the only voter of a new quorum, and RestoreBackup returns its membership.
//
// The log is put in place last. If the restore crashes before that, kcoord refuses to start, and the restore can be repeated.
func RestoreBackup(folder string, file io.Reader, node int32) (backup.Description, *Membership, error) {
	return restoreInto(folder, node, func(s *Staged) (d backup.Description, err error) {
		err = s.log.Import(func(add func(key, value []byte) error) (err error) {
			d, err = backup.Read(file, add)
			return err
		})
		return d, err
	})
}

// restoreInto is like RestoreBackup, but fill supplies the log. If fill does not report when the source was saved, restoreInto
// uses the time of the latest record.
func restoreInto(folder string, node int32, fill func(*Staged) (backup.Description, error)) (d backup.Description, m *Membership, err error) {
	if err := CheckUnused(folder); err != nil {
		return d, nil, err
	}
	if isMissing(folder) {
		defer func() { _ = os.Remove(folder) }() // succeeds only if nothing was restored
	}
	s, err := stage(folder, func(s *Staged) (err error) {
		if err := CheckUnused(folder); err != nil { // check again, now that the folder is locked
			return err
		}
		d, err = fill(s)
		return err
	})
	if err != nil {
		return d, nil, err
	}
	if d.Saved == 0 {
		d.Contents, d.Saved = s.Contents, s.Contents.LatestRecord
	}
	if node >= 0 {
		m = newQuorum(node)
	}
	if err = describe(folder, d.Source, m); err == nil {
		err = stageError(s.log.Commit())
	}
	if err != nil && pebblelog.IsRestoring(vfs.Default, filepath.Join(folder, LogFolder)) {
		for _, name := range describingFiles {
			err = errors.Join(err, os.RemoveAll(filepath.Join(folder, name)))
		}
	}
	return d, m, errors.Join(err, s.Close())
}

// describe writes the describingFiles of a restored backup. m is nil for a single kcoord.
func describe(folder string, from backup.Source, m *Membership) error {
	err := meta{"version": "1", clusterKey: from.KafkaCluster, authorizerKey: "true", untilKey: strconv.FormatInt(from.Saved, 10)}.write(folder)
	if err == nil && m != nil {
		err = writeMembership(folder, *m)
	}
	if err == nil {
		err = writeDurably(filepath.Join(folder, ShardsFile), formatNumber(from.Shards))
	}
	if err == nil {
		err = writeDurably(filepath.Join(folder, TxnShardsFile), formatNumber(from.TxnShards))
	}
	if err == nil {
		err = keepEpoch(folder, from.CoordinatorEpoch)
	}
	return err
}
