package rig

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// MountDisk puts the data folder of a new node on a tmpfs of its own. It needs root.
func (n *Node) MountDisk(size int64) {
	n.t.Helper()
	disk := n.t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size="+strconv.FormatInt(size, 10)); err != nil {
		n.t.Fatalf("this test needs root, because it mounts a tmpfs: %v", err)
	}
	n.t.Cleanup(func() { n.Kill(); Check(n.t, syscall.Unmount(disk, syscall.MNT_DETACH)) })
	n.Settings["data"] = filepath.Join(disk, "data")
}

// FillDisk imitates another program that takes the free space, except for some bytes. If it leaves none, it also takes all
// space that is freed later. The data folder must be in the root of a small file system, as after MountDisk.
func (n *Node) FillDisk(leave int64) (free func()) {
	n.t.Helper()
	disk := filepath.Dir(n.Data())
	var root, parent syscall.Stat_t
	if syscall.Stat(disk, &root) != nil || syscall.Stat(filepath.Dir(disk), &parent) != nil || root.Dev == parent.Dev {
		n.t.Fatalf("%s has no file system of its own", n)
	}
	f, err := os.CreateTemp(disk, "filler")
	Check(n.t, err)
	grow(f, leave)
	ctx, stop := context.WithCancel(n.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		defer f.Close()
		for ticks := time.Tick(100 * time.Millisecond); leave == 0 && ctx.Err() == nil; <-ticks {
			grow(f, 0)
		}
	})
	return func() {
		stop()
		running.Wait()
		Check(n.t, os.Remove(f.Name()))
	}
}

// grow extends a file until only some bytes of its disk are free.
func grow(f *os.File, leave int64) {
	for most := int64(16 << 20); most >= 4096; {
		var fs syscall.Statfs_t
		info, err := f.Stat()
		if err != nil || syscall.Fstatfs(int(f.Fd()), &fs) != nil {
			return
		}
		if syscall.Fallocate(int(f.Fd()), 0, info.Size(), min(most, int64(fs.Bavail*uint64(fs.Bsize))-leave)) != nil {
			most /= 2
		}
	}
}
