//go:build linux

package main

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Requests of ioctl(2) for a whole file system.
const (
	freezeDisk   = 0xc0045877 // FIFREEZE: writes block
	thawDisk     = 0xc0045878 // FITHAW
	shutDownDisk = 0x8004587d // EXT4_IOC_SHUTDOWN
	withoutFlush = 2          // EXT4_GOING_FLAGS_NOLOGFLUSH; the other requests ignore it
)

func (n *node) mountPoint() string { return filepath.Dir(n.data) }

// image is the file that holds the node's file system. It is in the soak's private tmpfs.
func (n *node) image() string { return "/run/" + n.String() + ".ext4" }

func (c *cluster) createDisk(n *node) {
	c.run("mkfs.ext4", "-q", "-m", "0", n.image(), "2G")
	c.check(os.Mkdir(n.mountPoint(), 0o700))
	c.mount(n)
}

// mount sets n.disk only after a success. Otherwise a fault would hit the file system of the machine.
func (c *cluster) mount(n *node) {
	_, err := output(c.ctx, "mount", "-o", "loop", n.image(), n.mountPoint())
	if c.check(err) {
		n.disk, err = os.Open(n.mountPoint())
		c.check(err)
	}
}

// controlDisk also works after the run has failed, because a process cannot exit while it writes to a frozen disk.
func (c *cluster) controlDisk(n *node, request uint) {
	if n.disk != nil {
		c.check(os.NewSyscallError("ioctl", unix.IoctlSetPointerInt(int(n.disk.Fd()), request, withoutFlush)))
	}
}

// loseUnsyncedWrites leaves the disk of a killed node as a power failure would.
func (c *cluster) loseUnsyncedWrites(n *node) {
	c.controlDisk(n, shutDownDisk)
	n.disk.Close()
	n.disk = nil
	c.run("umount", n.mountPoint())
	c.mount(n)
}

// fillDisk allocates all free blocks. A further call takes the blocks that the node has freed since.
func (c *cluster) fillDisk(n *node) {
	if n.disk == nil {
		return
	}
	f, err := os.OpenFile(n.filler(), os.O_CREATE|os.O_WRONLY, 0o600)
	if !c.check(err) {
		return
	}
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), 0, 0, 4<<30); !errors.Is(err, unix.ENOSPC) && !errors.Is(err, unix.EINTR) {
		c.check(os.NewSyscallError("fallocate", err))
	}
}

func (n *node) filler() string { return filepath.Join(n.mountPoint(), "filler") }
