// Package memory finds out how much memory the process may use, and sets up Go's garbage collector for it.
package memory

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/kcoord/kcoord/internal/net/bulk"
)

// Limits are the limits of the process in bytes. 0 means that there is none, or that it is not known.
type Limits struct {
	Machine int64
	Cgroup  int64
	Go      int64 // GOMEMLIMIT
}

// Setup returns the memory limits of the process. The first call also configures the garbage collector: its memory limit unless
// GOMEMLIMIT is set, and its pace unless GOGC is set.
var Setup = sync.OnceValue(func() Limits {
	l := Limits{Machine: known(memlimit.FromSystem()), Cgroup: known(memlimit.FromCgroup())}
	if os.Getenv("GOMEMLIMIT") != "" {
		l.Go = known(uint64(debug.SetMemoryLimit(-1)), nil)
	} else if l.Cgroup > 0 {
		debug.SetMemoryLimit(l.softLimit())
	}
	if os.Getenv("GOGC") == "" {
		l.pace(100)
	}
	return l
})

func known(limit uint64, err error) int64 {
	if err != nil || limit >= math.MaxInt64/2 {
		return 0
	}
	return int64(limit)
}

// Idle returns the default of idle.memory.max.bytes: a quarter of the lowest limit. The remaining memory is for members,
// connections, pebble, garbage, and the list of all stored entities.
func (l Limits) Idle() int64 { return l.lowest() / 4 }

// Bulk returns the memory limit for the TLS buffers of package bulk. It is a sixteenth of the lowest limit, and at most that
// package's default.
func (l Limits) Bulk() int64 { return min(l.lowest()/16, bulk.MaxBytes) }

// ReceiveBuffers returns the budget for the kernel's receive buffers (package recvbuf): an eighth of the lowest limit.
func (l Limits) ReceiveBuffers() int64 { return l.lowest() / 8 }

func (l Limits) lowest() int64 {
	const unknown = 1 << 30
	var lowest int64
	for _, limit := range []int64{l.Machine, l.Cgroup, l.Go} {
		if limit > 0 && (lowest == 0 || limit < lowest) {
			lowest = limit
		}
	}
	if lowest == 0 {
		lowest = unknown
	}
	return lowest
}

// softLimit returns the collector's limit in a cgroup. It leaves room for the memory that Go does not count.
func (l Limits) softLimit() int64 { return max(l.Cgroup-l.Cgroup/10-outsideHeap, l.Cgroup/2) }

// percentFor returns GOGC for a live heap of this size. With Go's default of 100, garbage would double the memory use, which is a
// lot with many groups. Instead, the garbage allowed per cycle depends on the memory limit. It is at least minPercent of the live
// heap, so that the collector's cost for each request stays bounded.
func (l Limits) percentFor(live uint64) int {
	const minGarbage, minPercent, step = 40 << 20, 30, 10
	garbage := uint64(max(l.lowest()/32, minGarbage))
	return int(min(max(100*garbage/max(live, 1)/step*step, minPercent), 100))
}

// pace sets GOGC after each cycle of the collector.
func (l Limits) pace(current int) {
	runtime.AddCleanup(new([4]*int), func(current int) {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		percent := l.percentFor(live[0].Value.Uint64())
		if percent != current {
			debug.SetGCPercent(percent)
		}
		l.pace(percent)
	}, current)
}
