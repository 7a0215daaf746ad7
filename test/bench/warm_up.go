//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// warmShare is the part of Kafka's CPU time, in percent, below which its JIT compilers count as finished.
	warmShare = 2
	// maxWarmups limits the wait for the compilers, as a multiple of -warmup.
	maxWarmups = 6
	// maxAttempts limits how often a load's rounds are measured, if the compilers work during them.
	maxAttempts = 4
)

// warmUp gives a server a load before it is measured.
func (b *bench) warmUp(s *server, clients []operation, l load) {
	run := func(length time.Duration) {
		for loaded := time.Duration(0); loaded < length; loaded += b.turn {
			if l.reset != nil {
				l.reset()
			}
			b.takeTurn(s, clients)
		}
	}
	if !s.isKafka {
		run(b.warmup / 20) // there is no compiler to wait for
		return
	}
	if !l.awaitsCompilers {
		run(l.warmup)
		return
	}
	window := max(b.warmup/6, b.turn)
	for loaded := window; ; loaded += window {
		measure := b.compilersShare(s)
		run(window)
		switch share := measure(); {
		case loaded >= l.warmup && share < warmShare:
			b.t.Logf("%s is warm for %q after %s", s.name, l.name, loaded)
			return
		case loaded >= maxWarmups*b.warmup:
			b.t.Logf("%s still compiles for %q with %.1f %% of its CPU time: raise -warmup", s.name, l.name, share)
			return
		}
	}
}

// compilersShare returns a function that tells which percentage of Kafka's CPU time has since gone to its JIT compilers.
func (b *bench) compilersShare(s *server) func() float64 {
	compiling, total := b.compilersTime(s), b.cpuTime(s)
	return func() float64 {
		return 100 * float64(b.compilersTime(s)-compiling) / float64(max(b.cpuTime(s)-total, 1))
	}
}

// compilersTime adds up the threads "C1 CompilerThread0" and so on. rig.ProductionJVM keeps idle ones from ending.
func (b *bench) compilersTime(s *server) (sum time.Duration) {
	for _, p := range s.processes {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", p.PID()))
		for _, thread := range threads {
			if name, _ := os.ReadFile(thread + "/comm"); strings.Contains(string(name), " CompilerThre") { // Linux keeps 15 bytes
				var used time.Duration
				times, _ := os.ReadFile(thread + "/schedstat")
				_, _ = fmt.Sscan(string(times), &used)
				sum += used
			}
		}
	}
	if sum == 0 {
		b.t.Fatalf("/proc shows no CPU time for the compilers of %s", s.name)
	}
	return sum
}
