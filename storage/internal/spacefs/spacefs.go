// Package spacefs keeps a full disk from failing pebble's writes. If a write finds no space, the package frees some of the
// reserved space and repeats the write. That is safe, because a write that fails for lack of space loses no earlier data. A
// failed sync is never repeated.
package spacefs

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/internal/diskspace"
)

// ErrPostponed ends a compaction that does not fit on the disk. The compaction must not wait for space, because its unfinished
// tables hold the space that flushes need.
var ErrPostponed = errors.New("the disk has no room for a compaction")

// Compaction is the category of the files that compactions write. Writing them can fail with ErrPostponed.
const Compaction vfs.DiskWriteCategory = "pebble-compaction"

// Wrap returns a file system in which the files of a folder can use the disk's reserved space. If disk is nil, it returns base
// itself.
func Wrap(base vfs.FS, dir string, disk *diskspace.Disk) vfs.FS {
	if disk == nil {
		return base
	}
	return spaceFS{base, dir, disk}
}

type spaceFS struct {
	vfs.FS
	dir  string
	disk *diskspace.Disk
}

func (fs spaceFS) Unwrap() vfs.FS { return fs.FS }

func (fs spaceFS) open(name string, c vfs.DiskWriteCategory, open func() (vfs.File, error)) (vfs.File, error) {
	if !strings.HasPrefix(name, fs.dir) {
		return open()
	}
	f := &file{disk: fs.disk, isCompaction: c == Compaction}
	if err := f.write(0, func() (err error) { f.File, err = open(); return err }); err != nil {
		return nil, err
	}
	return f, nil
}

func (fs spaceFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.open(name, c, func() (vfs.File, error) { return fs.FS.Create(name, c) })
}

func (fs spaceFS) ReuseForWrite(oldName, newName string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.open(newName, c, func() (vfs.File, error) { return fs.FS.ReuseForWrite(oldName, newName, c) })
}

func (fs spaceFS) Rename(oldName, newName string) error {
	return fs.disk.Write(0, func() error { return fs.FS.Rename(oldName, newName) })
}

// Remove deletes a file, and adds the freed space to the reserve before another program can take it.
func (fs spaceFS) Remove(name string) error {
	defer fs.disk.UpdateSoon()
	return fs.FS.Remove(name)
}

type file struct {
	vfs.File
	disk         *diskspace.Disk
	isCompaction bool
}

func (f *file) write(size int, write func() error) error {
	if !f.isCompaction {
		return f.disk.Write(size, write)
	}
	if err := f.disk.WriteIfRoom(size, write); !diskspace.IsNoSpace(err) {
		return err
	}
	return ErrPostponed
}

func (f *file) Write(p []byte) (written int, err error) {
	err = f.write(len(p), func() error {
		n, err := f.File.Write(p[written:])
		written += n
		return err
	})
	return written, err
}

// WriteAt repeats the whole write, because direct writes must be aligned.
func (f *file) WriteAt(p []byte, at int64) (written int, err error) {
	err = f.write(len(p), func() (err error) { written, err = f.File.WriteAt(p, at); return err })
	return written, err
}

func (f *file) Preallocate(offset, length int64) error {
	if f.disk.Usage().Level >= diskspace.Short {
		return nil
	}
	return f.File.Preallocate(offset, length)
}
