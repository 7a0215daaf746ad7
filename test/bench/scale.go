//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/rawclient"
)

// scale compares the servers while the number of active groups grows. Memory and listing refer to the largest number.
func (b *bench) scale(title string, nodes int) {
	servers := b.pairWithOwnKafka(nodes)
	results := comparisonOf(servers)
	results.title = title
	defer results.print(b.out) // also after a failure, because the rows take minutes

	defer func(turn time.Duration) { b.turn = turn }(b.turn)
	b.turn *= 2 // so a server does most of its background work in its own turn
	compare := func(l load) string {
		l.countsBackground, l.awaitsCompilers = true, true
		b.compare(results, servers, l)
		return l.cpuLabel()
	}
	clients := map[*server]offsetClients{}
	for _, s := range servers {
		clients[s] = b.newOffsetClients(s, b.connections, 0, b.partitions[0])
	}
	largest := b.sizes[len(b.sizes)-1]
	commits := func(groups int, warmup time.Duration) load {
		name := "Commit, " + formatCount(groups) + " groups"
		return load{name: name, warmup: warmup, prepare: func(s *server) ([]operation, func() error) {
			if clients[s].size() < groups {
				clients[s].grow(groups)
				if rate := b.commitFirst(s, clients[s]); groups == largest && len(b.sizes) > 1 { // with one size, Kafka is still cold
					results.add(name+", first commits, per second", slices.Index(servers, s), rate)
				}
			}
			return clients[s].operations((*offsetClient).commit), clients[s].verify
		}}
	}

	costs := []string{compare(commits(b.sizes[0], b.warmup))}
	compare(b.transactionLoad()) // after the commits, whose compiled code it shares
	for _, groups := range b.sizes[1:] {
		costs = append(costs, compare(commits(groups, b.warmup/6))) // Kafka has compiled this code
	}
	for i, s := range servers {
		if last := len(costs) - 1; last > 0 {
			label := fmt.Sprintf("Growth of CPU from %s to %s groups", formatCount(b.sizes[last-1]), formatCount(b.sizes[last]))
			results.add(label, i, results.median(costs[last], i)/results.median(costs[last-1], i))
		}
		results.add("Resident memory (MiB)", i, s.residentMiB())
	}
	for i, s := range slices.Backward(servers) { // kcoord has all rows, and so sets their order
		if !s.isKafka {
			b.awaitMirror(s)
			// The list must not profit from the scrapes. kcoord reuses the lag for nine times as long as it took.
			time.Sleep(9 * b.scrape(results, i, s, clients[s]))
		}
		b.list(results, i, s, groupKind, clients[s])
	}
	b.listAgain(results, servers)
	for i, s := range servers {
		results.add("Peak memory (MiB)", i, s.peakMiB())
	}
	if nodes == 1 && b.against == "" && b.settings[mirrorRateKey] == "" {
		for _, s := range servers {
			b.limitMirror(s)
			b.check(clients[s].reconnect(s)) // Kafka closes idle connections
		}
		l := commits(largest, b.warmup/6)
		l.name += ", limited mirror"
		compare(l)
	}
}

// firstCommits is the number of a group's commits that get an event in kcoord's history, because their pace is still unknown.
const firstCommits = 3

// commitFirst returns the rate of the groups' first commits.
func (b *bench) commitFirst(s *server, clients offsetClients) float64 {
	began := time.Now()
	for range firstCommits {
		b.checkServer(s, clients.fill())
	}
	return float64(firstCommits*clients.size()) / time.Since(began).Seconds()
}

// listAgain repeats ListGroups, because Kafka has not compiled its code for the first one. kcoord's time includes that of
// its broker, which lists the mirror's copies.
func (b *bench) listAgain(results *table, servers []*server) {
	for round := -b.rounds; round < b.rounds; round++ { // the first half warms up
		for i, s := range servers {
			began, cpu := time.Now(), b.cpuTime(s)
			_, err := groupKind.listAt(s)
			if b.checkServer(s, err); round >= 0 {
				results.add("ListGroups, warmed up (s)", i, time.Since(began).Seconds())
				results.add("ListGroups, warmed up, CPU (s)", i, (b.cpuTime(s) - cpu).Seconds())
			}
		}
	}
}

// scrape measures /metrics, beginning with the first request for the lag. It returns the time until the lag was complete.
func (b *bench) scrape(results *table, column int, s *server, clients offsetClients) time.Duration {
	once := func() (seconds float64, withLag int) {
		began := time.Now()
		metrics, err := s.kcoord.Metrics()
		seconds = time.Since(began).Seconds()
		b.checkServer(s, err)
		return seconds, strings.Count(metrics, "\nkafka_consumergroup_lag_sum{consumergroup=\""+clients.prefix())
	}
	record := func(label string) int {
		seconds, withLag := once()
		results.add("`/metrics`, "+label+" (s)", column, seconds)
		results.add("Groups with their lag in "+label, column, float64(withLag))
		return withLag
	}
	began := time.Now()
	for withLag := record("the first scrape"); withLag < clients.size(); _, withLag = once() {
		if time.Since(began) > rawclient.ResponseTimeout {
			b.t.Fatalf("%s: /metrics has the lag of only %d of %d groups", s.name, withLag, clients.size())
		}
	}
	complete := time.Since(began)
	results.add("Until a scrape has all lag (s)", column, complete.Seconds())
	for range b.repeats {
		record("later scrapes")
	}
	return complete
}

// list measures Kafka's request and kcoord's command for all groups or transactional ids. The lists must be complete.
// Only rows count, because a warning may name a group too.
func (b *bench) list(results *table, column int, s *server, k kind, clients offsetClients) {
	measure := func(label string, list func() (string, error)) {
		began := time.Now()
		text, err := list()
		results.add(label+" (s)", column, time.Since(began).Seconds())
		b.checkServer(s, err)
		if listed := strings.Count("\n"+text, "\n"+clients.prefix()); listed != clients.size() {
			b.t.Fatalf("%s: %s has %d of %d %s", s.name, label, listed, clients.size(), k.plural)
		}
	}
	measure(k.listRequest, func() (string, error) { return k.listAt(s) })
	if !s.isKafka {
		measure("`kcoord "+k.command+" list`", func() (string, error) { return s.kcoord.Admin(k.command, "list") })
	}
}
