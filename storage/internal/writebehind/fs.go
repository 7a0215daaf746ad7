package writebehind

import (
	"bytes"
	"errors"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Options configure an FS. All are required.
type Options struct {
	// MaxBytes limits the memory of the queue. While the queue is larger, further changes block.
	MaxBytes int64
	// IsNeeded reports whether changes must still be queued. It is called when the queue is empty. Once it has returned false,
	// all later changes go straight to the disk.
	IsNeeded func() bool
	// Failed is called when a queued change fails, before pebble can see the error.
	Failed func(error)
	// Direct is the write category whose new files bypass the queue. The code that writes such files handles a full disk itself.
	Direct vfs.DiskWriteCategory
}

// FS queues the changes of a file system. Wait, End and HasEnded also work on a nil FS, which queues nothing.
type FS struct {
	vfs.FS
	queue  queue
	tables sync.Map // a *table for each new table that is not on the disk yet, by file name
}

// Wrap returns an FS that queues the changes to base. The writes of base must wait, and not fail, while the disk is full.
func Wrap(base vfs.FS, o Options) *FS {
	fs := &FS{FS: base, queue: queue{o: o}}
	fs.queue.progress.L = &fs.queue.mu
	return fs
}

// HasEnded reports whether all changes go straight to the disk.
func (fs *FS) HasEnded() bool { return fs == nil || fs.queue.hasEnded.Load() }

// Wait returns when all earlier changes and syncs have reached the disk.
func (fs *FS) Wait() error {
	if fs.HasEnded() {
		return nil
	}
	return fs.queue.wait()
}

// End waits for the queued changes, like Wait. Afterwards, all changes go straight to the disk.
func (fs *FS) End() error {
	if fs.HasEnded() {
		return nil
	}
	return fs.queue.end()
}

// Unwrap implements vfs.FS.
func (fs *FS) Unwrap() vfs.FS { return fs.FS }

// Create implements vfs.FS.
func (fs *FS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if c == fs.queue.o.Direct {
		return fs.FS.Create(name, c)
	}
	return fs.openLater(name, func() (vfs.File, error) { return fs.FS.Create(name, c) })
}

// ReuseForWrite implements vfs.FS.
func (fs *FS) ReuseForWrite(oldName, newName string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.openLater(newName, func() (vfs.File, error) { return fs.FS.ReuseForWrite(oldName, newName, c) })
}

// OpenDir implements vfs.FS.
func (fs *FS) OpenDir(name string) (vfs.File, error) {
	dir, err := fs.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &file{File: dir, fs: fs, onDisk: dir}, nil
}

func (fs *FS) openLater(name string, open func() (vfs.File, error)) (vfs.File, error) {
	if fs.HasEnded() {
		return open()
	}
	f := &file{File: vfs.NewMemFile(nil), fs: fs, name: name}
	if err := fs.queue.do(0, func() (err error) { f.onDisk, err = open(); return err }); err != nil {
		return nil, err
	}
	if strings.HasSuffix(name, ".sst") {
		f.table = &table{}
		fs.tables.Store(name, f.table)
	}
	return f, nil
}

// Rename implements vfs.FS.
func (fs *FS) Rename(oldName, newName string) error {
	return fs.queue.do(0, func() error { return fs.FS.Rename(oldName, newName) })
}

// Remove implements vfs.FS. It ignores the error of a queued removal. That is harmless, because pebble removes only obsolete
// files.
func (fs *FS) Remove(name string) error {
	if fs.HasEnded() {
		return fs.FS.Remove(name)
	}
	return fs.queue.do(0, func() error { _ = fs.FS.Remove(name); return nil })
}

// Open implements vfs.FS.
func (fs *FS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if t, ok := fs.tables.Load(name); ok {
		return t.(*table).open(), nil
	}
	return fs.FS.Open(name, opts...)
}

// Stat implements vfs.FS.
func (fs *FS) Stat(name string) (vfs.FileInfo, error) {
	if t, ok := fs.tables.Load(name); ok {
		return t.(*table).open().Stat()
	}
	return fs.FS.Stat(name)
}

// table is the content of a new sstable. Pebble does not read an sstable until it has written and closed the file.
type table struct{ data []byte }

func (t *table) open() vfs.File { return vfs.NewMemFile(t.data) }

// file is a new file, or a folder that is open for syncing.
type file struct {
	vfs.File // answers the calls that change nothing
	fs       *FS
	name     string
	onDisk   vfs.File // the real file; the first queued change sets this field, so only queued changes may use it
	table    *table   // nil for other files
}

func (f *file) Write(p []byte) (int, error) {
	if f.table != nil {
		f.table.data = append(f.table.data, p...)
	}
	if f.fs.HasEnded() {
		return f.onDisk.Write(p)
	}
	copied := bytes.Clone(p)
	if err := f.fs.queue.do(len(p), func() error { _, err := f.onDisk.Write(copied); return err }); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (f *file) WriteAt([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }

// Preallocate does nothing, because the disk may be full while changes are queued.
func (f *file) Preallocate(_, _ int64) error { return nil }

// SyncTo does nothing, which is allowed because it does not promise durability.
func (f *file) SyncTo(int64) (fullSync bool, err error) { return false, nil }

func (f *file) Sync() error { return f.fs.queue.do(0, func() error { return f.onDisk.Sync() }) }

func (f *file) SyncData() error { return f.fs.queue.do(0, func() error { return f.onDisk.SyncData() }) }

func (f *file) Close() error {
	return f.fs.queue.do(0, func() error {
		defer f.fs.tables.Delete(f.name)
		return f.onDisk.Close()
	})
}
