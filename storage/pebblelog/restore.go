package pebblelog

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
)

// Suffixes of files next to a data folder that is being restored.
const (
	restoringSuffix = ".restoring" // the copy of the checkpoint, until it replaces the folder
	replacedSuffix  = ".replaced"  // the old folder, until the copy has replaced it
	restoredSuffix  = ".restored"  // an empty file that exists from the restore until ForgetRestore
)

// Restore replaces a data folder with an exact copy of a checkpoint. It fails with ErrLocked if the folder is open. The
// checkpoint is not changed.
//
// The copy is complete and synced before Restore changes the folder. After a crash between the two renames, the folder
// is missing. Open then refuses to create a new one, and another Restore completes the work.
func Restore(fs vfs.FS, checkpoint, dir string) (err error) {
	if err := checkCheckpoint(fs, checkpoint); err != nil {
		return err
	}
	release, err := lockFolder(fs, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	if err := fs.RemoveAll(dir + restoringSuffix); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	err = copyFolder(fs, checkpoint, dir+restoringSuffix)
	if err == nil {
		err = createSynced(fs, dir+restoredSuffix)
	}
	if err != nil {
		return fmt.Errorf("restore %s: nothing was changed: %w", checkpoint, errors.Join(err, fs.RemoveAll(dir+restoringSuffix)))
	}
	parent := fs.PathDir(dir)
	err = errors.Join(fs.RemoveAll(dir+replacedSuffix), fs.Rename(dir, dir+replacedSuffix), syncFolder(fs, parent))
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	err = errors.Join(fs.Rename(dir+restoringSuffix, dir), syncFolder(fs, parent))
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if err := fs.RemoveAll(dir + replacedSuffix); err != nil {
		return fmt.Errorf("restored, but the old folder could not be removed from %s: %w", dir+replacedSuffix, err)
	}
	return nil
}

// CheckRestore returns the error with which Restore would refuse a checkpoint or a data folder. It changes nothing.
func CheckRestore(fs vfs.FS, checkpoint, dir string) error {
	if err := checkCheckpoint(fs, checkpoint); err != nil {
		return err
	}
	return CheckUnlocked(fs, dir)
}

// CheckUnlocked returns ErrLocked if a data folder is open.
func CheckUnlocked(fs vfs.FS, dir string) error {
	release, err := lockFolder(fs, dir)
	if err != nil {
		return err
	}
	return release()
}

// lockFolder locks a data folder. It creates a missing folder, so that a kcoord that starts during the restore cannot
// create it. The returned function unlocks the folder. If lockFolder has created the folder and nothing was restored
// into it, the function also removes it.
func lockFolder(fs vfs.FS, dir string) (release func() error, err error) {
	_, missing := fs.Stat(dir)
	if err := makeFolder(fs, dir); err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	lock, err := fs.Lock(fs.PathJoin(dir, lockFile))
	if err != nil {
		return nil, lockError(dir, err)
	}
	return func() error {
		err := lock.Close()
		if _, none := fs.Stat(fs.PathJoin(dir, formatFile)); missing != nil && none != nil {
			err = errors.Join(err, fs.RemoveAll(dir))
		}
		return err
	}, nil
}

// checkRestore returns an error if the folder is missing because of an unfinished restore.
func checkRestore(fs vfs.FS, dir string) error {
	if exists(fs, fs.PathJoin(dir, formatFile)) || !exists(fs, dir+restoringSuffix) {
		return nil
	}
	return fmt.Errorf("%w: %s is being restored, or its restore was interrupted: finish `kcoord downgrade restore` first", storage.ErrLocked, dir)
}

func exists(fs vfs.FS, path string) bool {
	_, err := fs.Stat(path)
	return err == nil
}

func createSynced(fs vfs.FS, path string) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), syncFolder(fs, fs.PathDir(path)))
}

var _ storage.Restorer = (*Backend)(nil)

// Restored implements storage.Restorer.
func (b *Backend) Restored() (bool, error) {
	_, err := b.opts.FS.Stat(b.dir + restoredSuffix)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// ForgetRestore implements storage.Restorer.
func (b *Backend) ForgetRestore() error {
	return errors.Join(b.opts.FS.Remove(b.dir+restoredSuffix), syncFolder(b.opts.FS, b.opts.FS.PathDir(b.dir)))
}

// checkCheckpoint returns an error if the folder is not a checkpoint.
func checkCheckpoint(fs vfs.FS, dir string) error {
	if _, err := readFormat(fs, dir); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: %s is no checkpoint: it has no file %s", storage.ErrFormat, dir, formatFile)
	} else if err != nil {
		return err
	}
	if _, err := fs.Stat(fs.PathJoin(dir, dbFolder)); err != nil {
		return fmt.Errorf("%w: %s is no checkpoint: it has no folder %s", storage.ErrFormat, dir, dbFolder)
	}
	return nil
}

// copyFolder copies and syncs all files except LOCK.
func copyFolder(fs vfs.FS, from, to string) error {
	if err := makeFolder(fs, to); err != nil {
		return err
	}
	names, err := fs.List(from)
	if err != nil {
		return err
	}
	for _, name := range names {
		source, target := fs.PathJoin(from, name), fs.PathJoin(to, name)
		info, err := fs.Stat(source)
		switch {
		case err != nil:
		case info.IsDir():
			err = copyFolder(fs, source, target)
		case name != lockFile:
			err = copyFile(fs, source, target)
		}
		if err != nil {
			return err
		}
	}
	return syncFolder(fs, to)
}

func copyFile(fs vfs.FS, from, to string) error {
	in, err := fs.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := fs.Create(to, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Sync(), out.Close())
}
