package diskspace

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	pollInterval = 250 * time.Millisecond
	// step is the smallest amount by which the reserve's file grows or shrinks.
	step = 64 << 10
)

// Volume is a file system with the file that holds the reserve.
type Volume interface {
	// Measure returns the size of the file system, its free space, and the size of the file that holds the reserve. total is 0 if
	// the size of the file system is unknown.
	Measure() (total, free, held int64)
	// Hold changes the size of the file that holds the reserve.
	Hold(bytes int64) error
}

// Usage is one measurement of a disk's space.
type Usage struct {
	Level Level
	Total int64 // 0: the disk cannot be measured
	Free  int64 // the free space beyond the reserve

	available int64 // the free space plus the size of the reserve's file
}

// Disk is the disk of a data folder. Its methods are safe for concurrent use. Those that only return a measurement
// never wait for the disk.
type Disk struct {
	volume Volume
	unit   int64
	stop   <-chan struct{}
	wake   chan struct{}

	usage        atomic.Pointer[Usage]
	quorum       atomic.Uint32             // the Level from SetQuorum
	unblocked    atomic.Pointer[time.Time] // when Level was last Blocked
	backlog      atomic.Int64
	written      atomic.Int64
	waiting      atomic.Int32 // the number of writes that are waiting for space
	isReclaiming atomic.Bool

	mu       sync.Mutex // held while the file changes
	mostHeld int64
}

// New measures a volume, and reserves space on it with a file. When the context ends, writes no longer wait for space.
func New(ctx context.Context, v Volume) *Disk {
	total, _, _ := v.Measure()
	d := &Disk{volume: v, unit: unitOf(total), stop: ctx.Done(), wake: make(chan struct{}, 1)}
	d.usage.Store(&Usage{})
	d.Update()
	return d
}

// Unit returns a sixteenth of the reserve's size, in bytes.
func (d *Disk) Unit() int64 { return d.unit }

// Usage returns the latest measurement. A nil Disk always has ample space.
func (d *Disk) Usage() Usage {
	if d == nil {
		return Usage{}
	}
	return *d.usage.Load()
}

// Level returns the level that decides which requests kcoord accepts. It is the worse of this disk's level and the one from
// SetQuorum, because a leader also needs the disks of a majority. The Disk may be nil.
func (d *Disk) Level() Level {
	if d == nil {
		return Ample
	}
	return max(d.usage.Load().Level, Level(d.quorum.Load()))
}

// WouldBeShort reports whether Level is at least Short now, or would be after writing this many more bytes. The Disk may be nil.
func (d *Disk) WouldBeShort(bytes int64) bool {
	return d != nil && (d.Level() >= Short || d.Usage().Free-bytes < reserveUnits*d.unit)
}

// IsBlocked reports whether this node's own disk accepts no writes. The Disk may be nil.
func (d *Disk) IsBlocked() bool { return d.Usage().Level >= Blocked }

// WasBlocked reports whether Level is Blocked now, or was Blocked less than the given duration ago. The Disk may be nil.
func (d *Disk) WasBlocked(within time.Duration) bool {
	if d == nil {
		return false
	}
	isBlocked := d.Level() >= Blocked
	at := d.unblocked.Load()
	return isBlocked || at != nil && time.Since(*at) < within
}

// noteBlock records the current time for WasBlocked if the level is Blocked. It must be called before each change of the level.
func (d *Disk) noteBlock() {
	if d.Level() >= Blocked {
		d.unblocked.Store(new(time.Now()))
	}
}

// RunUnlessBlocked runs a function that writes to the disk, and returns true and the function's error. But as soon as a write has
// to wait for space, it returns false, and the function keeps running in the background. The Disk may be nil.
func (d *Disk) RunUnlessBlocked(run func() error) (isDone bool, err error) {
	done := make(chan error, 1)
	go func() { done <- run() }()
	for ticks := time.Tick(10 * time.Millisecond); ; {
		select {
		case err := <-done:
			return true, err
		case <-ticks:
			if d != nil && d.waiting.Load() > 0 && d.IsBlocked() {
				return false, nil
			}
		}
	}
}

// SetQuorum sets the disk level of the quorum: a majority of the voters is at this level or a better one. The Disk may be nil.
func (d *Disk) SetQuorum(l Level) {
	if d != nil {
		d.noteBlock()
		d.quorum.Store(uint32(l))
	}
}

// SetBacklog sets how many bytes the next compaction may have to write. If the reserve is too small for that compaction, the
// threshold of the level Full rises. kcoord then starts to refuse commits at a higher amount of free space.
func (d *Disk) SetBacklog(bytes int64) { d.backlog.Store(bytes) }

// Run keeps the measurement and the reserve up to date until stop is closed.
func (d *Disk) Run(stop <-chan struct{}) {
	for ticks := time.Tick(pollInterval); ; d.Update() {
		select {
		case <-ticks:
		case <-d.wake:
		case <-stop:
			return
		}
	}
}

// UpdateSoon wakes Run.
func (d *Disk) UpdateSoon() { wait.Signal(d.wake) }

// Update measures the disk, and fills the reserve's file if there is space.
func (d *Disk) Update() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.update()
}

// UpdateIfFull measures the disk again if it was full, unless another caller is already measuring it. The Disk may be nil.
func (d *Disk) UpdateIfFull() {
	if d.Usage().Level >= Full && d.mu.TryLock() {
		defer d.mu.Unlock()
		d.update()
	}
}

// REQUIRES: mu held.
func (d *Disk) update() {
	reserve := reserveUnits * d.unit
	total, free, held := d.volume.Measure()
	if total == 0 {
		free = 32 * reserve // the size is unknown, so only failed writes can show that the disk is full
	}
	// Choose the size of the file that holds the reserve. A new file takes at most half of the available space, to leave room for
	// other programs. If the disk has much free space, the file reserves only the space that kcoord needs to start. A file that
	// has shrunk grows back to its earlier size.
	want := min(reserve, (free+held)/2)
	if free > 16*reserve {
		want = reserve / 4
	}
	d.mostHeld = max(d.mostHeld, held)
	if want = min(max(want, d.mostHeld), free+held); want >= held+step {
		if err := d.volume.Hold(want); err == nil {
			d.mostHeld = max(d.mostHeld, want)
		} else if IsNoSpace(err) { // the measured free space ignores quotas, so the file may fail to grow although space seems free
			free, held = 0, d.holdMost(want)
		}
	}
	if d.waiting.Load() > 0 {
		free, held = 0, 0
	}
	u := Usage{Total: total, Free: min(max(free+held-reserve, 0), free), available: free + held}
	u.Level = d.levelOf(u)
	d.noteBlock()
	d.usage.Store(&u)
}

// holdMost grows the reserve's file as far as possible after the volume has refused the full size, and returns the new size. It
// tries smaller and smaller amounts, because XFS never grants a part of a request, and needs some of its free space for itself.
//
// REQUIRES: mu held.
func (d *Disk) holdMost(refused int64) int64 {
	_, _, held := d.volume.Measure()
	for by := (refused - held) / 2; by >= step; by /= 2 {
		if d.volume.Hold(held+by) == nil {
			held += by
		}
	}
	return held
}

// IsNoSpace reports whether an error comes from a full disk or a quota.
func IsNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// Write calls a function that writes about size bytes. If the disk is full, Write frees space from the reserve, and repeats the
// call. If the reserve is used up, it waits for space.
func (d *Disk) Write(size int, write func() error) error {
	err := d.try(size, 0, write)
	if !IsNoSpace(err) {
		return err
	}
	d.waiting.Add(1)
	d.Update()
	defer func() { d.waiting.Add(-1); d.Update() }()
	for IsNoSpace(err) {
		select {
		case <-time.After(pollInterval):
			err = d.try(size, 0, write)
		case <-d.stop:
			return err
		}
	}
	return err
}

// WriteIfRoom is like Write, but it fails rather than use the last sixteenth of the reserve. Use it for work that can be repeated
// later.
func (d *Disk) WriteIfRoom(size int, write func() error) error {
	if d.Usage().available < d.unit {
		return syscall.ENOSPC
	}
	return d.try(size, d.unit, write)
}

func (d *Disk) try(size int, keep int64, write func() error) error {
	if n, every := d.written.Add(int64(size)), d.unit/4; n/every != (n-int64(size))/every {
		d.UpdateSoon()
	}
	if err := write(); !IsNoSpace(err) {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.update()
	return borrow(d.volume, size, keep, write)
}

// borrow shrinks the reserve's file until a write succeeds, or until only keep bytes are left.
func borrow(v Volume, size int, keep int64, write func() error) error {
	for by := int64(size) + step; ; by *= 2 {
		err := write()
		if !IsNoSpace(err) {
			return err
		}
		if _, _, held := v.Measure(); held <= keep || v.Hold(max(held-by, keep)) != nil {
			return err
		}
	}
}

// Written returns the sum of the sizes of all writes.
func (d *Disk) Written() int64 { return d.written.Load() }

// Reclaim runs a function that frees the disk space of deleted records.
func (d *Disk) Reclaim(reclaim func() error) error {
	d.isReclaiming.Store(true)
	defer d.isReclaiming.Store(false)
	return reclaim()
}

// PaceDeletion delays a deletion by up to a second while space is scarce and Reclaim is running. A deletion uses space before it
// frees any, so deletions must not outpace Reclaim. The Disk may be nil.
func (d *Disk) PaceDeletion() {
	for range 50 {
		if d.Usage().Level < Scarce || !d.isReclaiming.Load() {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Limit returns how many bytes of dispensable data may stay on the disk, given the data's current size and its usual limit. The
// result is below the usual limit only while space is short. The Disk may be nil.
func (d *Disk) Limit(size, usual int64) int64 {
	u := d.Usage()
	if d.Level() >= Full {
		u.Free = 0 // the level may come from other voters' full disks, so ignore this disk's free space
	} else if u.Level < Short {
		return usual
	}
	return min(usual, max(size-(reserveUnits*d.unit-u.Free), d.unit))
}
