//go:build linux

package main

import (
	"fmt"
	"strings"
	"time"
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
		l.countsBackground = true
		b.compare(results, servers, l)
		return l.cpuLabel()
	}
	clients := map[*server]offsetClients{}
	for _, s := range servers {
		clients[s] = b.newOffsetClients(s, b.connections, 0, b.partitions[0])
	}
	commits := func(groups int, warmup time.Duration) load {
		return load{name: "Commit, " + formatCount(groups) + " groups", warmup: warmup, prepare: func(s *server) ([]operation, func() error) {
			clients[s].grow(groups)
			b.checkServer(s, clients[s].fill())
			return clients[s].operations((*offsetClient).commit), clients[s].verify
		}}
	}

	compare(b.transactionLoad())
	costs := []string{compare(commits(b.sizes[0], b.warmup))}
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
	for i, s := range servers {
		b.list(results, i, s, groupKind, clients[s])
	}
	for i, s := range servers {
		results.add("Peak memory (MiB)", i, s.peakMiB())
	}
}

// list measures the ways to see all groups or transactional ids, and checks that the lists are complete.
func (b *bench) list(results *table, column int, s *server, k kind, clients offsetClients) {
	prefix := clients[0].prefix + "-"
	measure := func(label string, list func() (string, error)) string {
		began := time.Now()
		text, err := list()
		results.add(label+" (s)", column, time.Since(began).Seconds())
		b.checkServer(s, err)
		return text
	}
	measureComplete := func(label string, list func() (string, error)) {
		if listed := strings.Count(measure(label, list), prefix); listed != clients.size() {
			b.t.Fatalf("%s: %s has %d of %d %s", s.name, label, listed, clients.size(), k.plural)
		}
	}
	measureComplete(k.listRequest, func() (string, error) { return k.listAt(s) })
	if s.isKafka {
		return
	}
	if k.hasLag {
		scrape := func(label string) {
			metrics := measure("`/metrics`, "+label, s.kcoord.Metrics)
			withLag := strings.Count(metrics, "\nkafka_consumergroup_lag_sum{consumergroup=\""+prefix)
			results.add("Groups with their lag in "+label, column, float64(withLag))
		}
		scrape("the first scrape")
		for range b.repeats {
			time.Sleep(b.turn)
			scrape("later scrapes")
		}
	}
	measureComplete("`kcoord "+k.command+" list`", func() (string, error) { return s.kcoord.Admin(k.command, "list") })
}
