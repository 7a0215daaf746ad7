package diskspace

import (
	"errors"
	"os"
	"syscall"
)

// allocate extends a file without writing to it.
func allocate(f *os.File, from, to int64) error {
	var err error = syscall.EINTR
	for errors.Is(err, syscall.EINTR) {
		err = syscall.Fallocate(int(f.Fd()), 0, from, to-from)
	}
	if info, statErr := f.Stat(); err == nil && statErr == nil && hasHoles(info) { // ZFS reports success, but allocates nothing
		return errors.Join(errors.ErrUnsupported, f.Truncate(from))
	}
	return err
}

func hasHoles(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Blocks*512 < info.Size()-step
}

// LacksInodes reports whether the file system is nearly out of inodes. The remaining inodes then suffice only for the few files
// that kcoord needs to start and to delete data.
func (f Folder) LacksInodes() bool {
	const needed = 64
	var fs syscall.Statfs_t
	return syscall.Statfs(string(f), &fs) == nil && fs.Files > needed && fs.Ffree < needed // btrfs reports a total of 0 inodes
}
