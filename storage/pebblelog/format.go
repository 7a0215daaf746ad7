package pebblelog

import (
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/internal/pebblecheck"
)

// Files in a data folder. FORMAT gets its final name after db has been created. So if FORMAT exists and db does not,
// the stored data is lost.
const (
	formatFile   = "FORMAT"     // the version of the folder's format
	formatTemp   = "FORMAT.new" // the name of FORMAT until db exists
	lockFile     = "LOCK"       // locked by a running kcoord
	dbFolder     = "db"         // pebble's database
	nextDBFolder = "db.next"    // a complete database that is about to replace db

	formatPrefix = "kcoord storage format "
	formatAlone  = 1
	// formatReplica is the same as formatAlone, except that the database also has the keys of ReplicaSpace. It has its own
	// number, so that releases that do not support quorums refuse the folder.
	formatReplica = 2
)

// claimFolder checks that the folder is a data folder of a known format, and locks it. It writes nothing to folders of
// other programs. isNew is true if the folder has no database yet, or an unfinished one from an interrupted first
// start.
func claimFolder(fs vfs.FS, dir string) (lock io.Closer, isNew bool, err error) {
	if err := errors.Join(checkFormat(fs, dir), checkRestore(fs, dir)); err != nil {
		return nil, false, err
	}
	if err := makeFolder(fs, dir); err != nil {
		return nil, false, fmt.Errorf("storage: make the folder %s: %w", dir, err)
	}
	lock, err = fs.Lock(fs.PathJoin(dir, lockFile))
	if err != nil {
		return nil, false, lockError(dir, err)
	}
	// Check again: before the lock was held, another process may have been creating the folder.
	err = errors.Join(checkFormat(fs, dir), checkRestore(fs, dir))
	if err == nil {
		isNew, err = beginFormat(fs, dir)
	}
	if err != nil {
		return nil, false, errors.Join(err, lock.Close())
	}
	return lock, isNew, nil
}

// openDB opens pebble's database. It fails if the database is missing, unless the data folder is new. Without this rule, a folder
// that has lost its database would look as if nothing had ever been stored.
func (b *Backend) openDB(isNew bool) (err error) {
	format := formatAlone
	if !isNew {
		if format, err = readFormat(b.opts.FS, b.dir); err != nil {
			return err
		}
	}
	if format == formatReplica && !b.opts.Replicated {
		return fmt.Errorf("%w: %s belongs to a node of a quorum, and may lack acknowledged records: start kcoord with this node's meta.properties and quorum settings", storage.ErrFormat, b.dir)
	}
	becomesReplica := b.opts.Replicated && format != formatReplica
	writesBehind := !isNew && !becomesReplica && b.opts.Space.Usage().Level >= diskspace.Full
	if !isNew {
		err = prepareDB(b.opts.FS, b.dir, writesBehind)
	}
	if err == nil {
		err = b.openPebble(isNew, writesBehind)
	}
	if err != nil {
		return fmt.Errorf("storage: open the database in %s: %w", b.dir, b.withAdvice(err))
	}
	if becomesReplica {
		err = b.becomeReplica()
	} else if isNew {
		err = finishFormat(b.opts.FS, b.dir)
	}
	if err != nil {
		return errors.Join(err, b.db.Close())
	}
	return nil
}

// checkDB checks the database that the next start uses. It changes nothing.
func checkDB(fs vfs.FS, dir string) (*pebblecheck.Database, error) {
	path := fs.PathJoin(dir, nextDBFolder)
	if _, err := fs.Stat(path); errors.Is(err, os.ErrNotExist) {
		path = fs.PathJoin(dir, dbFolder)
	} else if err != nil {
		return nil, err
	}
	return pebblecheck.Check(fs, path)
}

// prepareDB refuses a damaged database before anything is changed. It then cleans up after the previous process.
func prepareDB(fs vfs.FS, dir string, mustSync bool) error {
	db, err := checkDB(fs, dir)
	if err == nil && mustSync {
		err = db.Sync()
	}
	if err != nil {
		return err
	}
	if exists(fs, dir+restoringSuffix) {
		_ = fs.RemoveAll(dir + restoringSuffix) // an abandoned restore only takes up space
	}
	if err := db.DeleteObsoleteWALs(); err != nil {
		return err
	}
	if err := finishReplace(fs, dir); err != nil {
		return fmt.Errorf("install a snapshot: %w", err)
	}
	return nil
}

// openPebble opens the database for writing. Whenever pebble later creates a WAL, a separate file records the WAL's number, so
// that the next start can detect a lost WAL.
func (b *Backend) openPebble(isNew, writesBehind bool) (err error) {
	path := b.opts.FS.PathJoin(b.dir, dbFolder)
	o := b.pebbleOptions()
	o.ErrorIfNotExists = !isNew
	if writesBehind {
		b.behind = b.writeBehind(o.FS)
		o.FS = b.behind
		// Wait until the queued writes are on disk, or until one has to wait for space. The caller must know which is the case
		// before it accepts requests.
		defer func() { _, _ = b.opts.Space.RunUnlessBlocked(b.behind.Wait) }() // a failure ends the backend
	}
	o.EventListener.WALCreated = func(wal pebble.WALCreateInfo) {
		if wal.Err != nil || b.opening.Load() || !b.behind.HasEnded() { // NoteWAL's file must not reach the disk before the WAL
			return
		}
		defer b.opts.Writes.end(b.opts.Writes.begin())
		// The file that NoteWAL writes is optional. It bypasses o.FS, so that writing it neither waits for disk space nor fails
		// the backend.
		if err := pebblecheck.NoteWAL(b.opts.FS, path, uint64(wal.FileNum)); err != nil {
			b.opts.Logf("note the newest WAL: %v", err)
		}
	}
	if b.db, err = pebble.Open(path, o); err != nil || !isNew {
		return err
	}
	// Flush, so that pebble starts a new WAL. The first WAL lacks sync offsets, which let the next start tell damage from a torn
	// write. It lacks them because pebble creates it before it raises its format version.
	//
	// Pebble panics if the flush fails. So clear b.opening first, which lets watchFS report the failure before the panic.
	b.opening.Store(false)
	if err := b.db.Flush(); err != nil {
		return errors.Join(err, b.db.Close())
	}
	return nil
}

// lockError explains why a folder could not be locked: another process holds the lock, or the attempt itself failed.
func lockError(dir string, err error) error {
	if isLockHeld(err) {
		return fmt.Errorf("%w: %s: stop the kcoord that runs on it, or give this one a folder of its own (%w)", storage.ErrLocked, dir, err)
	}
	return fmt.Errorf("storage: lock %s: %w: %s", dir, err, advice(err))
}

// makeFolder creates a folder and its missing parents, and makes them durable.
func makeFolder(fs vfs.FS, dir string) error {
	if _, err := fs.Stat(dir); err == nil {
		return nil
	}
	parent := fs.PathDir(dir)
	if parent != dir {
		if err := makeFolder(fs, parent); err != nil {
			return err
		}
	}
	if err := fs.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return syncFolder(fs, parent)
}

func syncFolder(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// checkFormat accepts a data folder of a known format, an empty folder, and a missing one.
func checkFormat(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("storage: list the folder %s: %w", dir, err)
	}
	if !slices.Contains(names, formatFile) {
		interrupted := slices.Contains(names, formatTemp)
		for _, name := range names {
			switch {
			case name == lockFile, name == formatTemp, name == dbFolder && interrupted: // an interrupted first start
			case name == "lost+found": // exists on new volumes
			case slices.Contains(names, dbFolder):
				return fmt.Errorf("%w: %s has no file %s, but holds %q: restore the file, or correct --data", storage.ErrFormat, dir, formatFile, dbFolder)
			default:
				return fmt.Errorf("%w: %s has no file %s, but holds %q: give kcoord a folder of its own", storage.ErrFormat, dir, formatFile, name)
			}
		}
		return nil
	}
	_, err = readFormat(fs, dir)
	return err
}

func readFormat(fs vfs.FS, dir string) (int, error) {
	path := fs.PathJoin(dir, formatFile)
	f, err := fs.Open(path)
	if err != nil {
		return 0, fmt.Errorf("storage: read %s: %w", path, err)
	}
	text, err := io.ReadAll(io.LimitReader(f, 1024))
	if err = errors.Join(err, f.Close()); err != nil {
		return 0, fmt.Errorf("storage: read %s: %w", path, err)
	}
	first, _, _ := strings.Cut(string(text), "\n")
	number, ok := strings.CutPrefix(first, formatPrefix)
	version, err := strconv.Atoi(strings.TrimSpace(number))
	if !ok || err != nil {
		return 0, fmt.Errorf("%w: %s contains %q, this build knows %q: restore the file, or correct --data", storage.ErrFormat, path, first, formatPrefix+"1")
	}
	if version != formatAlone && version != formatReplica {
		return 0, fmt.Errorf("%w: %s has format %d, this build knows formats up to %d: start the release of kcoord that wrote it, or a newer one", storage.ErrFormat, dir, version, formatReplica)
	}
	return version, nil
}

// beginFormat writes FORMAT under its temporary name, before anything else is stored.
func beginFormat(fs vfs.FS, dir string) (isNew bool, err error) {
	if _, err := fs.Stat(fs.PathJoin(dir, formatFile)); !errors.Is(err, os.ErrNotExist) {
		return false, err
	}
	return true, writeFormat(fs, dir, formatAlone)
}

// writeFormat writes FORMAT under its temporary name.
func writeFormat(fs vfs.FS, dir string, version int) error {
	temp := fs.PathJoin(dir, formatTemp)
	f, err := fs.Create(temp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("storage: write %s: %w", temp, err)
	}
	_, err = fmt.Fprintf(f, "%s%d\nThis folder belongs to kcoord. Do not change its files: the data cannot be recreated.\n", formatPrefix, version)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = syncFolder(fs, dir)
	}
	if err != nil {
		return fmt.Errorf("storage: write %s: %w", temp, err)
	}
	return nil
}

// finishFormat gives FORMAT its final name, after db has been created.
func finishFormat(fs vfs.FS, dir string) error {
	path := fs.PathJoin(dir, formatFile)
	err := fs.Rename(fs.PathJoin(dir, formatTemp), path)
	if err == nil {
		err = syncFolder(fs, dir)
	}
	if err != nil {
		return fmt.Errorf("storage: write %s: %w", path, err)
	}
	return nil
}

// isLockHeld reports whether an error of Lock means that a process holds the lock. Pebble has its own error for a lock
// that this process holds. If the file could not be opened, the lock was not tried.
func isLockHeld(err error) bool {
	if path := new(iofs.PathError); errors.As(err, &path) && path.Op == "open" {
		return false
	}
	return errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EACCES) || errors.Is(err, syscall.EWOULDBLOCK) ||
		err.Error() == "lock held by current process"
}
