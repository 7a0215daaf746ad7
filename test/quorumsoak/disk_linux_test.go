//go:build kafka && full

package quorumsoak

import (
	"encoding/base64"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kcoord/kcoord/internal/rawclient"
	"github.com/kcoord/kcoord/test/rig"
)

// Requests of ioctl(2) for a whole file system.
const (
	freezeDisk   = 0xc0045877 // FIFREEZE: writes block
	thawDisk     = 0xc0045878 // FITHAW
	shutDownDisk = 0x8004587d // EXT4_IOC_SHUTDOWN
	withoutFlush = 2          // EXT4_GOING_FLAGS_NOLOGFLUSH; the other requests ignore it
)

func (h *hosts) diskFaults() map[string]fault {
	return map[string]fault{
		"power-failure": func(_ *soak, n *rig.Node) { h.failPower(n) },
		"full-disk":     func(_ *soak, n *rig.Node) { h.runOutOfSpace(n) },
		"slow-disk":     func(_ *soak, n *rig.Node) { h.slowDownDisk(n) },
		"stalled-disk":  func(_ *soak, n *rig.Node) { h.whileFrozen(n, h.hold) },
	}
}

// mountPoint is in the test's private tmpfs, like the image of the file system.
func mountPoint(n *rig.Node) string { return "/run/" + hostName(n) }

func image(n *rig.Node) string { return mountPoint(n) + ".ext4" }

func (h *hosts) createDisks() {
	for _, n := range h.nodes {
		run(h.t, "mkfs.ext4", "-q", "-m", "0", image(n), "2G")
		rig.Check(h.t, os.Mkdir(mountPoint(n), 0o700))
		h.mount(n)
		n.Settings["data"] = filepath.Join(mountPoint(n), "data")
	}
}

// mount opens the disk only after a success. Otherwise a fault would hit another file system.
func (h *hosts) mount(n *rig.Node) {
	run(h.t, "mount", "-o", "loop", image(n), mountPoint(n))
	disk, err := os.Open(mountPoint(n))
	rig.Check(h.t, err)
	h.disks[n] = disk
	// A process cannot exit while it writes to a frozen disk. This cleanup also runs after SIGINT or SIGTERM.
	rig.Shared().Cleanup(func() { _ = control(disk, thawDisk) })
}

func control(disk *os.File, request uint) error {
	return os.NewSyscallError("ioctl", unix.IoctlSetPointerInt(int(disk.Fd()), request, withoutFlush))
}

// failPower hits all nodes at once, and their disks lose the writes that were not synced. One node returns late, so the
// others must have synced all acknowledged commits.
func (h *hosts) failPower(late *rig.Node) {
	h.kill(h.voters.Nodes...)
	for _, n := range h.voters.Nodes {
		rig.Check(h.t, control(h.disks[n], shutDownDisk))
		h.disks[n].Close()
		run(h.t, "umount", mountPoint(n))
		h.mount(n)
	}
	start(h.voters.Others(late)...)
	h.hold()
	late.Start()
}

// runOutOfSpace sends large commits until the node exits, because pebble has allocated space in advance.
func (h *hosts) runOutOfSpace(n *rig.Node) {
	noise := make([]byte, 3000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	metadata := base64.StdEncoding.EncodeToString(noise)
	large := rawclient.CommitRequest("large", "", -1, offsetsTopic, 0, offsetsPartitions, 1, &metadata)
	filler := filepath.Join(mountPoint(n), "filler")
	rig.Await(h.t, n.String()+" to exit because its disk is full", func() bool {
		rig.Check(h.t, fill(filler))
		for range 4 {
			for _, voter := range h.voters.Nodes {
				_ = h.pools[voter.ID-1].commit(large) // only the leader accepts it
			}
		}
		return !n.Runs()
	})
	h.hold()
	rig.Check(h.t, os.Remove(filler))
	n.Start()
}

// fill gives a file all free blocks of its disk. A further call takes the blocks that were freed since.
func fill(file string) error {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), 0, 0, 4<<30); !errors.Is(err, unix.ENOSPC) && !errors.Is(err, unix.EINTR) {
		return os.NewSyscallError("fallocate", err)
	}
	return nil
}

func (h *hosts) slowDownDisk(n *rig.Node) {
	for range 10 {
		h.whileFrozen(n, func() { h.sleepBetween(20*time.Millisecond, 320*time.Millisecond) })
		time.Sleep(5 * time.Millisecond)
	}
}

func (h *hosts) whileFrozen(n *rig.Node, wait func()) {
	rig.Check(h.t, control(h.disks[n], freezeDisk))
	defer func() { rig.Check(h.t, control(h.disks[n], thawDisk)) }()
	wait()
}
