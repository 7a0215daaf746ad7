package datafolder

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strconv"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/diskspace"
)

// Files and folders in the data folder.
const (
	// ShardsFile contains the number of shards for groups. This number must not change. It determines, together with
	// the hash of the group id, in which shard a group is stored.
	ShardsFile = "offsets.topic.num.partitions"
	// TxnShardsFile contains the number of shards for transactional ids. It is missing in data folders of early
	// versions of kcoord, which had no transactions.
	TxnShardsFile = "transaction.state.log.num.partitions"
	// LogFolder contains the coordinator's log. It is created before ShardsFile. So if ShardsFile exists and LogFolder does not,
	// the log was lost.
	LogFolder = "coordinator"
	// DowngradesFolder contains the checkpoints and reports of downgrades.
	DowngradesFolder = "downgrades"
	// EmbeddedFolder contains the topics of kcoord dev.
	EmbeddedFolder = "dataplane"
	// epochFile contains the latest coordinator epoch.
	epochFile = "coordinator.epoch"
)

// ClaimShards creates the file with the number of shards in a new data folder. In an existing data folder, it checks
// that the number has not changed.
func ClaimShards(folder, name string, shards int) error {
	file := filepath.Join(folder, name)
	text, err := readNumber(file)
	if errors.Is(err, os.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(folder, LogFolder, "FORMAT")); name == ShardsFile && err == nil { // FORMAT is the first file that package storage creates
			return usererror.Errorf("the data folder %s is not new, but its file %q with the number of shards is missing: restore the file, or write the number into it (50, unless you changed this setting)", folder, name)
		}
		if err := os.MkdirAll(filepath.Join(folder, LogFolder), 0o755); err != nil {
			return dataFolderError(err)
		}
		return writeDurably(file, formatNumber(shards))
	}
	if err != nil {
		return err
	}
	existing, err := strconv.Atoi(text)
	switch {
	case err != nil:
		return usererror.Errorf("%s contains %q instead of a number of shards: restore the file, or write the number into it (50, unless you changed this setting)", file, text)
	case existing != shards:
		return usererror.Errorf("the data folder %s was created with %s=%d, but the setting is now %d, and kcoord would not find its data: set %[2]s=%[3]d",
			folder, name, existing, shards)
	}
	if _, err := os.Stat(filepath.Join(folder, LogFolder)); errors.Is(err, os.ErrNotExist) {
		advice := "put it back, or restore a backup beside it with kcoord backup restore FILE --data NEW"
		if IsFormatted(folder) {
			advice = "put it back; replace this node's disk only if the quorum has a leader without it (https://github.com/kcoord/kcoord/blob/main/docs/operate/backup.md#a-damaged-disk)"
		}
		return usererror.Errorf("the data folder %s is not new, but its subfolder %q is missing: %s", folder, LogFolder, advice)
	}
	return nil
}

// firstEpoch is the base for the coordinator epochs of a new folder: they begin just above it. It has nine digits, so that
// epochFile keeps its length and can be changed in place on a full disk: see overwrite.
const firstEpoch = 100_000_000

// NextEpoch stores and returns a new coordinator epoch. It is higher than both the stored epoch and the argument seen. Brokers
// refuse a transaction marker if they have already had one with a higher coordinator epoch.
func NextEpoch(folder string, seen int32) (int32, error) {
	next, err := LowestEpoch(folder, seen)
	if err != nil {
		return 0, err
	}
	file, text := filepath.Join(folder, epochFile), formatNumber(int(next))
	err = writeDurably(file, text)
	withoutChecksum := strconv.Itoa(int(next)) + "\n" // overwrite must keep the file's length, and an older release's file has no checksum
	if diskspace.IsNoSpace(err) && (overwrite(file, text) == nil || overwrite(file, withoutChecksum) == nil) {
		return next, nil
	}
	return next, err
}

// overwrite changes a file in place, which needs no free disk space. The text must have the same length as the file. The change
// is atomic if the text fits into one sector.
func overwrite(file, text string) error {
	if info, err := os.Stat(file); err != nil || info.Size() != int64(len(text)) {
		return errors.ErrUnsupported
	}
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// LowestEpoch returns the coordinator epoch that NextEpoch would return, but does not store it. A quorum uses this, because it
// stores its epoch in its log.
func LowestEpoch(folder string, seen int32) (int32, error) {
	file := filepath.Join(folder, epochFile)
	text, err := readNumber(file)
	latest := int64(firstEpoch)
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return 0, err
	default:
		if latest, err = strconv.ParseInt(text, 10, 32); err != nil || latest < 0 {
			return 0, usererror.Errorf("%s contains %q instead of a coordinator epoch: write a number into it that is higher than all earlier epochs", file, text)
		}
	}
	next := max(latest, int64(seen)) + 1
	if next > math.MaxInt32 {
		return 0, usererror.Errorf("%s contains the highest possible coordinator epoch: restore the file", file)
	}
	return int32(next), nil
}

// writeDurably replaces a file atomically and syncs it. On a full disk, it uses the space that kcoord has reserved.
func writeDurably(file, text string) error {
	return diskspace.Folder(filepath.Dir(file)).Write(func() error { return replaceFile(file, text) })
}

func replaceFile(file, text string) error {
	f, err := os.CreateTemp(filepath.Dir(file), filepath.Base(file)+".")
	if err != nil {
		return dataFolderError(err)
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), file)
	}
	if err != nil {
		return dataFolderError(errors.Join(err, os.Remove(f.Name())))
	}
	dir, err := os.Open(filepath.Dir(file))
	if err != nil {
		return dataFolderError(err)
	}
	if err := errors.Join(dir.Sync(), dir.Close()); err != nil {
		return dataFolderError(err)
	}
	return nil
}
