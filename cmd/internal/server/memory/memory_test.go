package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
)

const mib = 1 << 20

func TestIdle(t *testing.T) {
	for limits, want := range map[Limits]int64{
		{}:                                       256 * mib,
		{Machine: 8192 * mib}:                    2048 * mib,
		{Machine: 8192 * mib, Cgroup: 512 * mib}: 128 * mib,
		{Machine: 1024 * mib, Cgroup: 4096 * mib}:               256 * mib,
		{Machine: 8192 * mib, Cgroup: 512 * mib, Go: 400 * mib}: 100 * mib,
	} {
		if got := limits.Idle(); got != want {
			t.Errorf("%+v: %d bytes, want %d", limits, got, want)
		}
	}
}

func TestBulk(t *testing.T) {
	for limits, want := range map[Limits]int64{{Machine: 8192 * mib}: 64 * mib, {Machine: 8192 * mib, Cgroup: 256 * mib}: 16 * mib} {
		if got := limits.Bulk(); got != want {
			t.Errorf("%+v: %d bytes, want %d", limits, got, want)
		}
	}
}

func TestSoftLimit(t *testing.T) {
	for _, cgroup := range []int64{64 * mib, 512 * mib, 65536 * mib} {
		if got := (Limits{Cgroup: cgroup}).softLimit(); got < cgroup/2 || got > cgroup-cgroup/10 {
			t.Errorf("%d bytes in a cgroup of %d", got, cgroup)
		}
	}
}

func TestGarbageFollowsTheRoom(t *testing.T) {
	for limits, want := range map[Limits]int{
		{}:                     30,
		{Machine: 16384 * mib}: 100,
		{Machine: 4096 * mib}:  50,
		{Machine: 16384 * mib, Cgroup: 1024 * mib}: 30,
		{Machine: 16384 * mib, Go: 512 * mib}:      30,
	} {
		if got := limits.percentFor(250 * mib); got != want {
			t.Errorf("%+v: GOGC is %d, want %d", limits, got, want)
		}
	}
}

// TestSetup checks that GOMEMLIMIT counts and stays, and that the pace follows the heap in both directions.
func TestSetup(t *testing.T) {
	t.Setenv("GOGC", "")
	t.Setenv("GOMEMLIMIT", "1GiB")
	debug.SetMemoryLimit(1024 * mib) // as the runtime does at the start
	if l := Setup(); l.Go != 1024*mib || debug.SetMemoryLimit(-1) != l.Go {
		t.Errorf("limits: %+v", l)
	}
	await := func(want uint64) {
		t.Helper()
		percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for range 10_000 {
			runtime.GC()
			metrics.Read(percent)
			if percent[0].Value.Uint64() == want {
				return
			}
		}
		t.Fatalf("GOGC is %d, want %d", percent[0].Value.Uint64(), want)
	}
	large := make([]byte, 200*mib)
	await(30)
	runtime.KeepAlive(large)
	await(100)
}
