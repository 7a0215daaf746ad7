package shard

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
)

func TestIdleEntitiesYieldToTheRestOfTheHeap(t *testing.T) {
	const mib = 1 << 20
	m, idle := NewMemory(128*mib), 0
	for i, step := range []struct {
		cycle           uint64
		idle, live      int64
		limit, expected int64
	}{
		{1, 10, 110, 600, 128},
		{2, 100, 420, 600, 80},
		{2, 110, 420, 600, 80}, // the heap has not been measured again
		{3, 120, 700, 600, 16},
		{4, 121, 200, 600, 128},
		{5, 122, 9000, math.MaxInt64 / mib, 128},
	} {
		m.heap.read = func() heapState { return heapState{step.cycle, step.live * mib, step.limit * mib} }
		m.update(footprint{idle: idle}, footprint{idle: int(step.idle * mib)})
		idle = int(step.idle * mib)
		isFull := len(m.full) > 0
		if isFull {
			<-m.full
		}
		if got := m.limit.Load() / mib; got != step.expected || isFull != (step.idle > step.expected) {
			t.Errorf("step %d: the limit is %d MiB, want %d; an eviction was asked for: %v", i, got, step.expected, isFull)
		}
	}
}

func TestReadHeap(t *testing.T) {
	const limit = 1 << 40
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	before := readHeap()
	runtime.GC()
	if h := readHeap(); h.cycle <= before.cycle || h.live <= 0 || h.limit != limit {
		t.Errorf("got %+v after %+v", h, before)
	}
}
