//go:build linux

package main

import (
	"context"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/test/helpers/quantile"
)

// operation is what one client repeats, such as a commit or a whole transaction.
type operation func() error

// load is one kind of traffic.
type load struct {
	name   string
	warmup time.Duration
	// awaitsCompilers extends Kafka's warm-up until its JIT compilers are idle, and repeats the rounds if they start again.
	awaitsCompilers bool
	// countsBackground charges a server for all of its CPU time from the first round to the last, also between its turns.
	// The result is a mean, because a median would leave out rare work such as a compaction.
	countsBackground bool
	batch            int // requests in one operation, if the results count requests; the latency is that of the whole batch
	// hasEqualRate adds the latency at half of the first server's rate. Without a limit, the faster server gets more requests,
	// and its latency includes the queue in the busier client.
	hasEqualRate bool

	// prepare connects the clients. The optional function verify checks the server's state after the last round.
	prepare func(*server) (clients []operation, verify func() error)
	// reset deletes the data of the previous turn. It is optional.
	reset func()
}

func (l load) cpuLabel() string { return l.name + ", CPU (µs)" }

// compare warms the servers up, gives them the load in turns, and adds the results to a table.
func (b *bench) compare(results *table, servers []*server, l load) {
	clients, verifiers := make([][]operation, len(servers)), make([]func() error, len(servers))
	for i, s := range servers {
		clients[i], verifiers[i] = l.prepare(s)
		b.warmUp(s, clients[i], l)
	}
	for attempt := 1; ; attempt++ {
		rounds := comparisonOf(servers)
		compiling := b.takeRounds(rounds, servers, clients, l)
		if compiling < warmShare || attempt == maxAttempts {
			results.addAll(rounds)
			break
		}
		b.t.Logf("Kafka's compilers took %.1f %% of its CPU time for %q, so these rounds count as warm-up", compiling, l.name)
	}
	if l.hasEqualRate {
		b.compareAtEqualRate(results, servers, clients, l.name)
	}
	for i, verify := range verifiers {
		if verify != nil {
			b.checkServer(servers[i], verify())
		}
	}
}

// takeRounds measures the servers in turns. It returns the share of Kafka's JIT compilers in percent, if the load awaits them.
func (b *bench) takeRounds(results *table, servers []*server, clients [][]operation, l load) (compilers float64) {
	spent, operations := make([]time.Duration, len(servers)), make([]float64, len(servers))
	if l.countsBackground {
		for _, s := range servers {
			b.awaitIdle(s)
		}
	}
	allocated := b.allocations(servers)
	compiling := map[int]func() float64{}
	for i, s := range servers {
		spent[i] = b.cpuTime(s)
		if s.isKafka && l.awaitsCompilers {
			compiling[i] = b.compilersShare(s)
		}
	}
	for round := range b.rounds {
		for position := range servers {
			i := (round + position) % len(servers)
			if l.reset != nil {
				before := b.cpuTime(servers[0])
				l.reset()
				if servers[0].isKafka {
					spent[0] += b.cpuTime(servers[0]) - before // Kafka is not charged for the deletion
				}
			} else {
				syscall.Sync() // otherwise kcoord's syncs would wait for the pages that Kafka has written
			}
			var turn sample
			b.alone(servers[i], func() { turn = b.takeTurn(servers[i], clients[i]) })
			if l.countsBackground { // with the bystander: a leader hands over if its broker is silent for long
				b.awaitIdle(servers[i])
			}
			operations[i] += turn.count
			batch := float64(max(l.batch, 1))
			results.add(l.name+", per second", i, turn.rate*batch)
			if !l.countsBackground {
				results.add(l.cpuLabel(), i, turn.cpu/batch)
			}
			results.add(l.name+", p99 (ms)", i, turn.p99)
		}
	}
	if l.countsBackground {
		for i, s := range servers {
			results.add(l.cpuLabel(), i, (b.cpuTime(s)-spent[i]).Seconds()*1e6/operations[i])
		}
	}
	for i, share := range compiling {
		compilers = share()
		results.add(l.name+", JIT compilers (% of CPU)", i, compilers)
	}
	for i, count := range b.allocations(servers) {
		results.add(l.name+", allocations", i, (count-allocated[i])/operations[i]/float64(max(l.batch, 1)))
	}
	return compilers
}

func (b *bench) compareAtEqualRate(results *table, servers []*server, clients [][]operation, name string) {
	rate := max(int(results.median(name+", per second", 0)/2), 1)
	for round := range b.rounds {
		for position := range servers {
			i := (round + position) % len(servers)
			b.alone(servers[i], func() {
				results.add(name+", p99 at half of Kafka's rate (ms)", i, b.measureAt(rate, servers[i], clients[i], func() { time.Sleep(b.turn) }).p99)
			})
		}
	}
}

// allocations returns the count of each server's leader. It returns nil unless two builds of kcoord are compared.
func (b *bench) allocations(servers []*server) (counts []float64) {
	for _, s := range servers {
		if b.against == "" || s.kcoord == nil {
			return nil
		}
		counts = append(counts, s.kcoord.Allocations())
	}
	return counts
}

// awaitIdle lets a server finish its background work, which would slow the next server down. It waits for at most two
// turns.
func (b *bench) awaitIdle(s *server) {
	window := b.turn / 20
	for range 40 {
		before := b.cpuTime(s)
		time.Sleep(window)
		if b.cpuTime(s)-before < window/5 {
			return
		}
	}
}

// report compares the servers under each load, and prints one table.
func (b *bench) report(servers []*server, loads ...load) {
	results := comparisonOf(servers)
	for _, l := range loads {
		b.compare(results, servers, l)
	}
	results.print(b.out)
}

func (b *bench) checkServer(s *server, err error) {
	if err != nil {
		b.t.Fatalf("%s: %v", s.name, err)
	}
}

// sample is the result of one turn.
type sample struct {
	count       float64 // operations
	rate        float64 // operations per second
	cpu         float64 // µs for one operation
	median, p99 float64 // ms
}

func (b *bench) takeTurn(s *server, clients []operation) sample {
	return b.measure(s, clients, func() { time.Sleep(b.turn) })
}

// measure loads a server while a function runs.
func (b *bench) measure(s *server, clients []operation, meanwhile func()) sample {
	return b.measureAt(unlimited, s, clients, meanwhile)
}

const unlimited = 0

// measureAt is like measure, but limits the operations per second of all clients together.
func (b *bench) measureAt(rate int, s *server, clients []operation, meanwhile func()) sample {
	began, cpu := time.Now(), b.cpuTime(s)
	latencies, err := repeat(clients, rate, meanwhile)
	b.checkServer(s, err)
	count := float64(len(latencies))
	return sample{
		count:  count,
		rate:   count / time.Since(began).Seconds(),
		cpu:    (b.cpuTime(s) - cpu).Seconds() * 1e6 / count,
		median: milliseconds(quantile.Of(latencies, 0.5)),
		p99:    milliseconds(quantile.Of(latencies, 0.99)),
	}
}

// repeat runs each client at least once, and then until a function returns. With a limited rate, a client catches up after a
// delay.
func repeat(clients []operation, rate int, meanwhile func()) ([]time.Duration, error) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop() // the function may call Fatal
	latencies := make([][]time.Duration, len(clients))
	var running errgroup.Group
	first := time.Now()
	for i, operate := range clients {
		running.Go(func() error {
			for n := i; len(latencies[i]) == 0 || ctx.Err() == nil; n += len(clients) {
				if rate != unlimited {
					time.Sleep(time.Until(first.Add(time.Duration(n) * time.Second / time.Duration(rate))))
				}
				began := time.Now()
				if err := operate(); err != nil {
					return err
				}
				latencies[i] = append(latencies[i], time.Since(began))
			}
			return nil
		})
	}
	meanwhile()
	stop()
	err := running.Wait()
	return slices.Concat(latencies...), err
}

// each calls a function for all clients at once, and returns the first error.
func each[T any](clients []T, f func(T) error) error {
	var running errgroup.Group
	for _, c := range clients {
		running.Go(func() error { return f(c) })
	}
	return running.Wait()
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1e3 }
