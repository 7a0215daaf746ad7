// Package diskspacetest has a disk whose free space a test controls.
package diskspacetest

import (
	"context"
	"sync"
	"syscall"

	"github.com/kcoord/kcoord/internal/diskspace"
)

// Disk is a diskspace.Disk on a volume that only counts bytes.
type Disk struct {
	*diskspace.Disk

	mu                sync.Mutex
	total, free, held int64
}

// New returns an empty disk.
func New(ctx context.Context, size int64) *Disk {
	d := &Disk{total: size, free: size}
	d.Disk = diskspace.New(ctx, d)
	return d
}

// Measure implements diskspace.Volume.
func (d *Disk) Measure() (total, free, held int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.total, d.free, d.held
}

// Hold implements diskspace.Volume.
func (d *Disk) Hold(bytes int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if bytes > d.held+d.free {
		return syscall.ENOSPC
	}
	d.free, d.held = d.free+d.held-bytes, bytes
	return nil
}

// Use imitates a write. If the bytes do not fit, it uses all free space and fails.
func (d *Disk) Use(bytes int64) (used int64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if used = min(bytes, d.free); used < bytes {
		err = syscall.ENOSPC
	}
	d.free -= used
	return used, err
}

// Leave sets the available space, which includes the reserve, and measures the disk.
func (d *Disk) Leave(bytes int64) {
	d.mu.Lock()
	d.held = min(d.held, bytes)
	d.free = bytes - d.held
	d.mu.Unlock()
	d.Update()
}

// Fill sets the free space so that the disk has the given level. It does not support the level Low, whose threshold depends on
// the size of the disk.
func (d *Disk) Fill(level diskspace.Level) {
	units := map[diskspace.Level]int64{diskspace.Ample: d.total / d.Unit(), diskspace.Short: 24, diskspace.Full: 16, diskspace.Scarce: 8, diskspace.Exhausted: 1}
	d.Leave(units[level] * d.Unit())
}
