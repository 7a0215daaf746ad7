package diskspace_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/diskspace/diskspacetest"
)

const mib = 1 << 20

func TestLevels(t *testing.T) {
	d := diskspacetest.New(t.Context(), 10_000*mib)
	for _, step := range []struct {
		available, free, held, history int64 // in MiB; the history has 500, and may have 1,000
		level                          diskspace.Level
	}{
		{10_000, 9744, 64, 1000, diskspace.Ample},
		{1256, 1000, 256, 1000, diskspace.Ample},
		{1255, 999, 256, 1000, diskspace.Low},
		{412, 156, 256, 400, diskspace.Short},
		{258, 2, 256, 246, diskspace.Short},
		{257, 1, 256, 244, diskspace.Full},
		{191, 0, 191, 244, diskspace.Scarce},
		{31, 0, 31, 244, diskspace.Exhausted},
		{0, 0, 0, 244, diskspace.Blocked},
		{271, 15, 256, 244, diskspace.Full}, // commits resume later than they stop
		{272, 16, 256, 260, diskspace.Short},
	} {
		d.Leave(step.available * mib)
		_, _, held := d.Measure()
		got, u := step, d.Usage()
		got.free, got.held, got.history, got.level = u.Free/mib, held/mib, d.Limit(500*mib, 1000*mib)/mib, u.Level
		if got != step {
			t.Errorf("got %+v, want %+v", got, step)
		}
	}
}

func TestWasBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := diskspacetest.New(t.Context(), 10_000*mib)
		for name, set := range map[string]func(diskspace.Level){"own disk": d.Fill, "quorum": d.SetQuorum} {
			set(diskspace.Blocked)
			time.Sleep(time.Hour)
			set(diskspace.Ample)
			time.Sleep(2 * time.Second)
			set(diskspace.Ample)
			if d.WasBlocked(time.Second) || !d.WasBlocked(3*time.Second) {
				t.Errorf("%s: want a block that has ended 2 s ago", name)
			}
		}
	})
}

func TestSuddenlyFullDiskStillAllowsJoins(t *testing.T) {
	d := diskspacetest.New(t.Context(), 10_000*mib)
	_, _ = d.Use(10_000 * mib)
	d.Update()
	if d.Level() != diskspace.Full {
		t.Fatal(d.Level())
	}
}

func TestCommitsLeaveRoomForALargeCompaction(t *testing.T) {
	d := diskspacetest.New(t.Context(), 10_000*mib)
	d.SetBacklog(300 * mib)
	d.Leave(400 * mib)
	if d.Level() != diskspace.Full {
		t.Fatal(d.Level())
	}
}

func TestWriteWaitsWithoutReserve(t *testing.T) {
	for _, isStopped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			d := diskspacetest.New(ctx, 256*mib)
			d.Leave(0)
			done := make(chan error, 1)
			go func() { done <- d.Write(mib, func() error { _, err := d.Use(mib); return err }) }()
			time.Sleep(time.Hour)
			if len(done) > 0 {
				t.Fatal("the write has ended:", <-done)
			}
			if isStopped {
				stop()
			} else {
				d.Leave(2 * mib)
			}
			if err := <-done; (err != nil) != isStopped {
				t.Fatal(err)
			}
		})
	}
}

func TestOtherErrorsAreNotRetried(t *testing.T) {
	calls := 0
	err := diskspacetest.New(t.Context(), 256*mib).Write(1, func() error { calls++; return syscall.EIO })
	if calls != 1 || !errors.Is(err, syscall.EIO) {
		t.Fatal(calls, err)
	}
}

// withQuota shows free space that the quota does not allow.
type withQuota struct{ *diskspacetest.Disk }

func (v withQuota) Measure() (total, free, held int64) {
	_, _, held = v.Disk.Measure()
	return 100_000 * mib, 50_000 * mib, held
}

func TestQuota(t *testing.T) {
	v := withQuota{diskspacetest.New(t.Context(), 10_000*mib)}
	d := diskspace.New(t.Context(), v)
	v.Leave(64 * mib)
	if err := d.Write(mib, func() error { _, err := v.Use(mib); return err }); err != nil || d.Level() < diskspace.Full {
		t.Fatal(err, d.Level())
	}
	v.Leave(1000 * mib)
	d.Update()
	if d.Level() != diskspace.Ample {
		t.Fatal(d.Level())
	}
}

func TestFolder(t *testing.T) {
	f := diskspace.Folder(t.TempDir())
	expect := func(err error, want int64) {
		t.Helper()
		if total, _, held := f.Measure(); err != nil || total == 0 || held != want {
			t.Fatalf("the file has %d bytes, want %d: %v", held, want, err)
		}
	}
	expect(f.Hold(2*mib), 2*mib)
	expect(f.Hold(mib), mib)
	expect(os.Remove(filepath.Join(string(f), "reserve")), 0)
	expect(f.Hold(mib), mib)
}

// strictVolume cannot allocate some of the space that it reports as free, and refuses a request as a whole.
type strictVolume struct {
	*diskspacetest.Disk
	unusable int64
}

func (v strictVolume) Measure() (total, free, held int64) {
	total, free, held = v.Disk.Measure()
	return total, free + v.unusable, held
}

func TestFreedSpaceCountsIfTheReserveIsRefused(t *testing.T) {
	for name, unusable := range map[string]int64{"XFS": 16 << 10, "a quota": 500 * mib} {
		v := strictVolume{diskspacetest.New(t.Context(), 1024*mib), unusable}
		d := diskspace.New(t.Context(), v)
		v.Leave(0)
		d.Update()
		if d.Level() != diskspace.Blocked {
			t.Errorf("%s: level %d without any space", name, d.Level())
		}
		v.Use(-100 * mib)
		d.Update()
		if _, _, held := v.Measure(); d.Level() != diskspace.Scarce || held < 99*mib {
			t.Errorf("%s: level %d and a reserve of %d bytes after 100 MiB were freed", name, d.Level(), held)
		}
	}
}
