package diskspace

import (
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Folder is the Volume of a data folder. A Folder keeps nothing in memory about the file that holds the reserve, so an operator
// may safely delete that file.
type Folder string

func (f Folder) file() string { return filepath.Join(string(f), "reserve") }

// Measure implements Volume.
func (f Folder) Measure() (total, free, held int64) {
	if u, err := vfs.Default.GetDiskUsage(string(f)); err == nil {
		const most = 1 << 60 // some network file systems report no limit
		total, free = int64(min(u.TotalBytes, most)), int64(min(u.AvailBytes, most))
	}
	if f.LacksInodes() {
		free = 0
	}
	if info, err := os.Stat(f.file()); err == nil {
		held = info.Size()
	}
	return total, free, held
}

// Hold implements Volume.
func (f Folder) Hold(bytes int64) error {
	if f.lacksOnlyInodes() { // shrinking the file would free no inode
		return syscall.ENOSPC
	}
	file, err := os.OpenFile(f.file(), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	size, err := file.Seek(0, io.SeekEnd)
	if err == nil && bytes <= size {
		err = file.Truncate(bytes)
	} else if err == nil {
		if err = allocate(file, size, bytes); errors.Is(err, errors.ErrUnsupported) {
			_, err = io.CopyN(file, rand.Reader, bytes-size) // random bytes, because the file system may compress any others
		}
	}
	return errors.Join(err, file.Close())
}

func (f Folder) lacksOnlyInodes() bool {
	u, err := vfs.Default.GetDiskUsage(string(f))
	return err == nil && u.AvailBytes >= maxUnit && f.LacksInodes()
}

// DropHoles empties the reserve's file if that file is sparse, and so reserves less space than its size says. That can happen
// when a data folder is copied.
func (f Folder) DropHoles() error {
	if info, err := os.Stat(f.file()); err == nil && hasHoles(info) {
		return os.Truncate(f.file(), 0)
	}
	return nil
}

// Write calls a function that writes a small file. If the disk is full, Write frees space from the reserve, and repeats the call.
func (f Folder) Write(write func() error) error { return borrow(f, 0, 0, write) }
