package shard

import (
	"runtime/metrics"
	"sync/atomic"
)

// heapState is the result of the garbage collector's latest cycle.
type heapState struct {
	cycle       uint64
	live, limit int64 // bytes; the limit is math.MaxInt64 if there is none
}

func readHeap() heapState {
	s := []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(s)
	return heapState{s[0].Value.Uint64(), int64(s[1].Value.Uint64()), int64(s[2].Value.Uint64())}
}

// heapStep is the number of bytes by which the memory of idle entities may grow before the heap's size is read again.
const heapStep = 1 << 20

// heapWatch tells how much of the heap is left for idle entities.
type heapWatch struct {
	read  func() heapState
	grown atomic.Int64
	cycle atomic.Uint64 // the latest garbage collector cycle for which room has returned isNew
}

// room returns how many bytes of memory the idle groups and transactional ids may take. isNew is true at most once for each cycle
// of the garbage collector. The result keeps the live heap below two thirds of Go's memory limit. Closer to the limit, the
// collector runs all the time, and then lets the heap exceed the limit.
func (w *heapWatch) room(growth, idle int64) (bytes int64, isNew bool) {
	if grown := w.grown.Add(growth); grown/heapStep == (grown-growth)/heapStep {
		return 0, false
	}
	h := w.read()
	return h.limit/3*2 - (h.live - idle), w.cycle.Swap(h.cycle) != h.cycle
}
