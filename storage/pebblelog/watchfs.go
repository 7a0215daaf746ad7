package pebblelog

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage/internal/directio"
	"github.com/kcoord/kcoord/storage/internal/pebblecheck"
)

// watchFS times the writes and syncs in a folder. If one of them fails, it reports the error to a callback before
// pebble gets it. Only watchFS knows the cause of every failure, because pebble handles failures in different ways:
//
//   - A failed write of the WAL is returned by SyncWait.
//   - A failure while pebble switches the WAL causes a panic that cannot be recovered: pebble then unlocks its mutex
//     twice, so Go ends the process.
//   - A failed flush is retried forever.
//
// Failures outside the folder, such as those of a checkpoint, do not affect the log.
type watchFS struct {
	vfs.FS
	plain  vfs.FS // for optional files, which must neither wait for space nor end the backend
	dir    string
	writes *WriteTimer
	failed func(error)
}

func (w watchFS) Unwrap() vfs.FS { return w.FS }

func (w watchFS) check(operation, path string, err error) error {
	if err != nil && strings.HasPrefix(path, w.dir) {
		named := err
		if _, ok := errors.AsType[*os.PathError](err); !ok {
			named = fmt.Errorf("%s %s: %w", operation, path, err)
		}
		w.failed(named)
	}
	return err
}

// walSuffix ends the names of pebble's WAL files.
const walSuffix = ".log"

func (w watchFS) file(f vfs.File, path string, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	if strings.HasSuffix(path, walSuffix) && strings.HasPrefix(path, w.dir) {
		f = pebblecheck.WrapWAL(directio.Wrap(f), w.plain, path)
	}
	return watchFile{f, w, path}, nil
}

// Create also syncs the folder for a manifest or a marker. Pebble creates a manifest, creates the marker that names it,
// and removes the old marker, with only one sync of the folder at the end. A file system may store these changes in any
// order. After a power failure, pebble would then not find its manifest.
func (w watchFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	defer w.writes.end(w.writes.begin())
	f, err := w.FS.Create(name, c)
	if base := w.PathBase(name); err == nil && (strings.HasPrefix(base, "MANIFEST-") || strings.HasPrefix(base, "marker.")) {
		if err = syncFolder(w.FS, w.PathDir(name)); err != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return w.file(f, name, w.check("create", name, err))
}

func (w watchFS) ReuseForWrite(oldName, newName string, c vfs.DiskWriteCategory) (vfs.File, error) {
	defer w.writes.end(w.writes.begin())
	f, err := w.FS.ReuseForWrite(oldName, newName, c)
	return w.file(f, newName, w.check("reuse", newName, err))
}

func (w watchFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	defer w.writes.end(w.writes.begin())
	f, err := w.FS.OpenReadWrite(name, c, opts...)
	return w.file(f, name, w.check("open", name, err))
}

func (w watchFS) OpenDir(name string) (vfs.File, error) {
	f, err := w.FS.OpenDir(name)
	return w.file(f, name, err)
}

func (w watchFS) Rename(oldName, newName string) error {
	defer w.writes.end(w.writes.begin())
	err := w.FS.Rename(oldName, newName)
	if errors.Is(err, os.ErrNotExist) {
		return err
	}
	return w.check("rename", newName, err)
}

// watchFile is a file that is open for writing, or a folder that is open for syncing.
type watchFile struct {
	vfs.File
	fs   watchFS
	path string
}

func (f watchFile) Write(p []byte) (int, error) {
	defer f.fs.writes.end(f.fs.writes.begin())
	n, err := f.File.Write(p)
	return n, f.fs.check("write", f.path, err)
}

func (f watchFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.fs.writes.end(f.fs.writes.begin())
	n, err := f.File.WriteAt(p, off)
	return n, f.fs.check("write", f.path, err)
}

func (f watchFile) Sync() error {
	defer f.fs.writes.end(f.fs.writes.begin())
	return f.fs.check("sync", f.path, f.File.Sync())
}

func (f watchFile) SyncData() error {
	defer f.fs.writes.end(f.fs.writes.begin())
	return f.fs.check("sync", f.path, f.File.SyncData())
}

func (f watchFile) SyncTo(length int64) (bool, error) {
	defer f.fs.writes.end(f.fs.writes.begin())
	full, err := f.File.SyncTo(length)
	return full, f.fs.check("sync", f.path, err)
}

// WriteTimer tracks the age of the writes and syncs that are in flight. A hung disk returns no error, so their age is the only
// sign that the disk hangs. The zero value is ready for use.
type WriteTimer struct {
	mu    sync.Mutex
	began []time.Time // the oldest first
}

// Oldest returns the age of the oldest write or sync in flight, or 0. It never waits for the disk.
func (w *WriteTimer) Oldest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.began) == 0 {
		return 0
	}
	return time.Since(w.began[0])
}

func (w *WriteTimer) begin() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.began = append(w.began, now)
	return now
}

func (w *WriteTimer) end(began time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.began, began.Equal)
	w.began = slices.Delete(w.began, i, i+1)
}

// Writes returns Options.Writes.
func (b *Backend) Writes() *WriteTimer { return b.opts.Writes }
