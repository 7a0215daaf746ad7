//go:build linux

package main

import (
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// windowTurns is the length of a window, as a multiple of -turn.
const windowTurns = 15

// restartWindows is the number of windows after a restart.
const restartWindows = 6

// sustained loads one server after the other without a pause, so that no background work can hide between turns.
func (b *bench) sustained() {
	servers := b.startPair(1, b.startMirrorBroker(), func() rig.Brokers { return b.startKafka(b.t, 1) })
	servers[1].mirrorBroker = servers[0].bystander
	groups := slices.Max(b.sizes)
	results := comparisonOf(servers)
	results.title = formatCount(groups) + " groups without a pause"
	for column, s := range servers {
		clients := b.newOffsetClients(s, b.connections, groups, b.partitions[0])
		operations := clients.operations(changedPartitions.commit)
		syscall.Sync() // otherwise kcoord's syncs would wait for the pages that Kafka has written
		b.checkServer(s, clients.fill())
		if s.isKafka { // kcoord is measured from each group's second commit on
			b.warmUp(s, operations, load{name: results.title, warmup: b.warmup, awaitsCompilers: true})
		}
		before := b.takeWindows(s, operations, 2*b.rounds)
		b.checkServer(s, clients.reconnect(s))
		after := b.takeWindows(s, operations, b.rounds)
		b.checkServer(s, clients.verify())
		addWindows(results, column, before, after)
		b.measureAfterRestart(results, column, s, clients)
		s.kill() // its background work would slow the next server down
	}
	results.print(b.out)
}

// measureAfterRestart kills a busy server. Afterwards kcoord must read each group from disk, and Kafka replays its log.
func (b *bench) measureAfterRestart(results *table, column int, s *server, clients offsetClients) {
	b.killUnderLoad(s, clients.operations(changedPartitions.commit))
	results.add("After a restart, first response (s)", column, time.Since(b.relaunch(s)).Seconds())
	b.checkServer(s, clients.reconnect(s))
	var accepted atomic.Int64
	var refusal atomic.Pointer[error]
	operations := clients.operations(func(c *offsetClient, g *group) error {
		err := changedPartitions.commit(c, g)
		if s.isKafka && kerr.IsRetriable(err) { // it is still loading
			refusal.Store(&err)
			time.Sleep(backoff)
			return nil
		}
		accepted.Add(1)
		return err
	})
	for i := range restartWindows {
		w := b.takeWindows(s, operations, 1)[0]
		if err := refusal.Swap(nil); err != nil {
			b.t.Logf("%s has accepted only %d of these commits: %v", s.name, accepted.Load(), *err)
		}
		results.add(fmt.Sprintf("After a restart, seconds %d–%d", i*windowTurns, (i+1)*windowTurns), column, w.rate*float64(accepted.Swap(0))/w.count)
	}
	if !s.isKafka {
		b.checkServer(s, clients.verify())
	}
}

func (b *bench) takeWindows(s *server, operations []operation, count int) (windows []sample) {
	for range count {
		w := b.measure(s, operations, func() { time.Sleep(windowTurns * b.turn) })
		b.t.Logf("%s: %.0f commits per second, %.0f µs each", s.name, w.rate, w.cpu)
		windows = append(windows, w)
	}
	return windows
}

// addWindows adds the results of the windows before and after a reconnect.
func addWindows(results *table, column int, before, after []sample) {
	all := slices.Concat(before, after)
	slowest := all[0].rate
	var rates, cpu, count, p99 float64
	for _, w := range all {
		rates, cpu, count = rates+w.rate, cpu+w.cpu*w.count, count+w.count
		slowest, p99 = min(slowest, w.rate), max(p99, w.p99)
	}
	window := fmt.Sprint(windowTurns, " s")
	results.add("Commits per second", column, rates/float64(len(all)))
	results.add("In the first "+window, column, before[0].rate)
	results.add("In the "+window+" after a reconnect", column, after[0].rate)
	results.add("In the slowest "+window, column, slowest)
	results.add("Highest p99 of any "+window+" (ms)", column, p99)
	results.add("CPU for a commit (µs)", column, cpu/count)
}
