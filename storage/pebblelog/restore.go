package pebblelog

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/internal/pebblecheck"
)

// Suffixes of files next to a data folder that is being restored.
const (
	restoringSuffix = ".restoring" // the staged folder, until it replaces the old one
	replacedSuffix  = ".replaced"  // the old folder, until the staged one has replaced it
	restoredSuffix  = ".restored"  // an empty file that exists from the restore until ForgetRestore
)

// Restoration replaces a data folder with a staged one. It holds the folder's lock until Close.
//
// The staged folder is complete and synced before Commit changes anything. After a crash between Commit's two renames,
// the folder is missing. Open then refuses to create a new one, and the next Restoration puts the old one back first.
type Restoration struct {
	fs      vfs.FS
	dir     string
	release func() error
	// If keepsStaged is set, Close does not delete the staged folder while the data folder is missing. The staged folder tells
	// Open that a restore is unfinished. If both folders were missing, Open would create an empty log.
	keepsStaged bool
	isComplete  bool   // see Continue
	keepAs      string // see KeepReplaced
}

// BeginRestore locks a data folder and creates an empty staged one. It fails with ErrLocked if the folder is open.
func BeginRestore(fs vfs.FS, dir string) (*Restoration, error) {
	if err := undoRename(fs, dir); err != nil {
		return nil, err
	}
	release, err := lockFolder(fs, dir)
	if err != nil {
		return nil, err
	}
	r := &Restoration{fs: fs, dir: dir, release: release, keepsStaged: IsRestoring(fs, dir)}
	if err = makeFolder(fs, r.Staged()); err == nil {
		err = r.emptyStaged()
	}
	if err != nil {
		return nil, fmt.Errorf("restore: %w", errors.Join(err, r.Close()))
	}
	return r, nil
}

// undoRename puts back a folder that an interrupted Commit has moved away. It may be the only copy of the records.
func undoRename(fs vfs.FS, dir string) error {
	old := dir + replacedSuffix
	if !IsRestoring(fs, dir) || !exists(fs, fs.PathJoin(old, formatFile)) {
		return nil
	}
	if err := CheckUnlocked(fs, old); err != nil { // fails if the Commit that moved the folder is still running
		return err
	}
	return errors.Join(fs.RemoveAll(dir), fs.Rename(old, dir), syncFolder(fs, fs.PathDir(dir)))
}

func (r *Restoration) emptyStaged() error {
	names, err := r.fs.List(r.Staged())
	for _, name := range names {
		err = errors.Join(err, r.fs.RemoveAll(r.fs.PathJoin(r.Staged(), name)))
	}
	return err
}

// Staged returns the path of the staged folder.
func (r *Restoration) Staged() string { return r.dir + restoringSuffix }

// Options returns the options for opening the staged folder. Damaged data is an ordinary error there. A failed write
// still ends the process, because pebble cannot continue after it.
func (r *Restoration) Options() Options {
	return Options{FS: r.fs, Fatal: func(err error) {
		if !isCorruption(err) {
			exit(errors.Join(fmt.Errorf("nothing was restored: %w", err), r.emptyStaged()))
		}
	}}
}

// Copy stages a copy of a checkpoint or of a closed data folder. It reports whether the source is the folder of a replica.
//
// The source may have lost its last writes. If it belongs to a single node, Copy accepts it anyway, as it would accept any
// backup. If it belongs to a replica, Copy refuses it, because another replica may still have those writes.
func (r *Restoration) Copy(from string) (isReplica bool, err error) {
	if err := checkCheckpoint(r.fs, from); err != nil {
		return false, err
	}
	if err := copyFolder(r.fs, from, r.Staged()); err != nil {
		return false, err
	}
	format, err := readFormat(r.fs, r.Staged())
	if err == nil && format != formatReplica {
		err = pebblecheck.ForgetEnd(r.fs, r.fs.PathJoin(r.Staged(), dbFolder))
	}
	if err == nil {
		_, err = checkDB(r.fs, r.Staged())
	}
	return format == formatReplica, err
}

// MarkAlone gives the staged folder the format of a checkpoint, which belongs to no quorum.
func (r *Restoration) MarkAlone() error {
	if err := writeFormat(r.fs, r.Staged(), formatAlone); err != nil {
		return err
	}
	return finishFormat(r.fs, r.Staged())
}

// Continue declares that the staged folder has all records of the old data folder. It reports whether the old folder is known to
// have all acknowledged records. If so, nothing is lost, and Commit does not mark the new folder as restored. The result is false
// if the old folder belongs to a replica, has lost its last writes, or is still marked as restored.
func (r *Restoration) Continue() (isComplete bool) {
	format, err := readFormat(r.fs, r.dir)
	if err == nil {
		_, err = checkDB(r.fs, r.dir)
	}
	r.isComplete = err == nil && format != formatReplica && !exists(r.fs, r.dir+restoredSuffix)
	return r.isComplete
}

// KeepReplaced makes Commit keep the old folder instead of deleting it. Commit moves it to the given path, which lies next to the
// data folder.
func (r *Restoration) KeepReplaced(as string) { r.keepAs = as }

// Commit replaces the data folder with the staged one, which must be closed. It leaves a file from which Backend.Restored learns
// of the restore.
func (r *Restoration) Commit() error {
	fs, dir, parent := r.fs, r.dir, r.fs.PathDir(r.dir)
	err := fs.RemoveAll(dir + replacedSuffix)
	if err == nil && !r.isComplete {
		err = createSynced(fs, dir+restoredSuffix)
	}
	if err == nil {
		r.keepsStaged = true
		err = errors.Join(fs.Rename(dir, dir+replacedSuffix), syncFolder(fs, parent))
	}
	if err == nil {
		err = errors.Join(fs.Rename(r.Staged(), dir), syncFolder(fs, parent))
	}
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if r.keepAs != "" {
		err = errors.Join(fs.Rename(dir+replacedSuffix, r.keepAs), syncFolder(fs, parent))
	} else {
		err = fs.RemoveAll(dir + replacedSuffix)
	}
	if err != nil {
		return fmt.Errorf("restored, but the old folder could not be removed from %s: %w", dir+replacedSuffix, err)
	}
	return nil
}

// Close deletes the staged records unless they were committed, and unlocks the data folder.
func (r *Restoration) Close() error {
	if r.keepsStaged && IsRestoring(r.fs, r.dir) {
		return errors.Join(r.emptyStaged(), r.release())
	}
	return errors.Join(r.fs.RemoveAll(r.Staged()), r.release())
}

// Restore replaces a data folder with an exact copy of a checkpoint, in one Restoration. The checkpoint is not changed.
func Restore(fs vfs.FS, checkpoint, dir string) error {
	if err := checkCheckpoint(fs, checkpoint); err != nil {
		return err
	}
	r, err := BeginRestore(fs, dir)
	if err != nil {
		return err
	}
	if _, err := r.Copy(checkpoint); err != nil {
		return fmt.Errorf("restore %s: nothing was changed: %w", checkpoint, errors.Join(err, r.Close()))
	}
	return errors.Join(r.Commit(), r.Close())
}

// CheckRestore returns the error with which Restore would refuse a checkpoint or a data folder. It changes nothing.
func CheckRestore(fs vfs.FS, checkpoint, dir string) error {
	if err := checkCheckpoint(fs, checkpoint); err != nil {
		return err
	}
	if checkpoint == dir+restoringSuffix {
		return fmt.Errorf("%w: %s is no checkpoint: an interrupted restore has left it", storage.ErrFormat, checkpoint)
	}
	if exists(fs, fs.PathJoin(checkpoint, lockFile)) { // the source may be a node's data folder, which must not be in use
		if err := CheckUnlocked(fs, checkpoint); errors.Is(err, storage.ErrLocked) {
			return err
		}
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

// lockFolder locks a data folder, and returns a function that unlocks it. If the folder is missing, lockFolder creates it, so
// that a kcoord that starts during the restore finds it locked. In this case the returned function removes the folder again,
// unless something was restored into it.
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

// IsRestoring reports whether a data folder is missing or empty because of an unfinished restore.
func IsRestoring(fs vfs.FS, dir string) bool {
	return !exists(fs, fs.PathJoin(dir, formatFile)) && exists(fs, dir+restoringSuffix)
}

// HasDatabase reports whether a data folder has a database, even if an unfinished restore has moved it away.
func HasDatabase(fs vfs.FS, dir string) bool {
	return exists(fs, fs.PathJoin(dir, formatFile)) || exists(fs, fs.PathJoin(dir+replacedSuffix, formatFile))
}

// checkRestore returns an error if the folder is missing because of an unfinished restore.
func checkRestore(fs vfs.FS, dir string) error {
	if !IsRestoring(fs, dir) {
		return nil
	}
	return fmt.Errorf("%w: %s is being restored, or its restore was interrupted: finish `kcoord backup restore` or `kcoord downgrade restore` first", storage.ErrLocked, dir)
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
	if !exists(fs, fs.PathJoin(dir, dbFolder)) && !exists(fs, fs.PathJoin(dir, nextDBFolder)) {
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
