//go:build kafka && full

package quorumsoak

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sys/unix"

	"github.com/kcoord/kcoord/test/helpers/rig"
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
func mountPoint(n *rig.Node) string { return fmt.Sprint("/run/node", n.ID) }

func image(n *rig.Node) string { return mountPoint(n) + ".ext4" }

func (h *hosts) createDisks() {
	for _, n := range h.nodes {
		rig.Output(h.t, exec.Command("mkfs.ext4", "-q", "-m", "0", image(n), "2G"))
		rig.Check(h.t, os.Mkdir(mountPoint(n), 0o700))
		h.mount(n)
		n.Settings["data"] = filepath.Join(mountPoint(n), "data")
	}
}

// mount opens the disk only after a success. Otherwise a fault would hit another file system.
func (h *hosts) mount(n *rig.Node) {
	rig.Output(h.t, exec.Command("mount", "-o", "loop", image(n), mountPoint(n)))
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
		rig.Output(h.t, exec.Command("umount", mountPoint(n)))
		h.mount(n)
	}
	start(h.voters.Others(late)...)
	h.hold()
	late.Start()
}

// runOutOfSpace fills the disk of one node, and then all disks. The quorum must recover without a restart.
func (h *hosts) runOutOfSpace(first *rig.Node) {
	frees := []func(){first.FillDisk(0)}
	rig.Await(h.t, "a leader with space", func() bool { return h.voters.Leader() != first })
	h.hold()
	for _, n := range h.voters.Others(first) {
		frees = append(frees, n.FillDisk(0))
	}
	rig.Await(h.t, "a refused commit", func() bool {
		return errors.Is(h.voters.Leader().Commit("full", offsetsTopic, 1), kerr.CoordinatorLoadInProgress)
	})
	h.sleepBetween(3*time.Second, 10*time.Second)
	h.voters.Offset("full", offsetsTopic)
	for _, free := range frees {
		free()
	}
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
