//go:build linux

package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// scale compares the servers while the number of active groups grows. Memory and the restart refer to the largest number.
func (b *bench) scale(title string, nodes int) {
	servers := b.startPair(nodes, b.startMirrorBroker(), func() rig.Brokers { return b.startKafka(b.t, nodes) })
	servers[1].mirrorBroker = servers[0].bystander // none with -against, because both kcoords share the broker
	results := comparisonOf(servers)
	results.title = title
	defer results.print(b.out) // also after a failure, because the rows take minutes

	defer func(turn time.Duration) { b.turn = turn }(b.turn)
	// A server does most of its background work in a longer turn. From 2 s on, the mirror would avoid its stopped broker.
	b.turn += b.turn * 3 / 4
	compare := func(l load) {
		l.countsBackground, l.awaitsCompilers = true, true
		b.compare(results, servers, l)
	}
	clients := map[*server]offsetClients{}
	for _, s := range servers {
		clients[s] = b.newOffsetClients(s, b.connections, 0, b.partitions[0])
	}
	for i, groups := range b.sizes {
		if nodes == 1 && i > 0 && i == len(b.sizes)-1 { // Kafka is warm by now
			for column, s := range servers {
				b.awaitMirror(servers[1])
				b.commitAtPace(results, column, s, clients[s], groups/5)
			}
		}
		for j, shape := range shapes {
			l := b.shapeLoad(clients, groups, shape)
			if i == 0 && j == 0 {
				l.warmup = b.warmup // later loads find most code compiled
			}
			compare(l)
		}
		if i == 0 {
			compare(b.transactionLoad()) // after the commits, whose compiled code it shares
		}
	}
	for i, s := range servers {
		results.add("Resident memory (MiB)", i, s.residentMiB())
		results.add("Peak memory (MiB)", i, s.peakMiB())
		if !s.isKafka && nodes == 1 {
			b.restartUnderLoad(results, i, s, clients[s])
		}
	}
	if nodes == 1 {
		b.compare(results, servers, b.firstCommitLoad()) // last, because it adds groups
	}
}

// shapeLoad lets groups commit without a pause. It keeps the connections of the clients.
func (b *bench) shapeLoad(clients map[*server]offsetClients, groups int, shape shape) load {
	return load{name: "Commit, " + formatCount(groups) + " groups, " + shape.name, warmup: b.warmup / 6, prepare: func(s *server) ([]operation, func() error) {
		b.prepareGroups(s, clients[s], groups, shape)
		return clients[s].operations(shape.commit), clients[s].verify
	}}
}

// firstCommits is the number of each group's commits before kcoord is measured. After a pause, the first commits only fill the
// tail of the log, which is less work than usual.
const firstCommits = 3

// prepareGroups adds groups until there are this many, and brings the server into a steady state.
func (b *bench) prepareGroups(s *server, clients offsetClients, groups int, shape shape) {
	if clients.size() < groups || clients[0].groups[0].sent == 0 {
		clients.grow(groups)
		b.checkServer(s, clients.fill())
	}
	for i := 0; i < firstCommits && !s.isKafka; i++ {
		b.checkServer(s, clients.forAllGroups(shape.commit))
	}
}

// commitAtPace lets each group commit every 5 s, like Kafka's consumers. The server gets one long turn, because a pause would
// change the load.
func (b *bench) commitAtPace(results *table, column int, s *server, clients offsetClients, groups int) {
	const intervalSeconds, warmTurns, measuredTurns = 5, 10, 30
	b.prepareGroups(s, clients, groups, changedPartitions)
	rate, operations := max(clients.size()/intervalSeconds, 1), clients.operations(changedPartitions.commit)
	b.measureAt(rate, s, operations, func() { time.Sleep(warmTurns * b.turn) })
	measured := b.measureAt(rate, s, operations, func() { time.Sleep(measuredTurns * b.turn) })
	b.checkServer(s, clients.verify())
	name := "Commit, " + formatCount(clients.size()) + " groups, every 5 s"
	results.add(name+", per second", column, measured.rate)
	results.add(name+", CPU (µs)", column, measured.cpu)
	results.add(name+", p99 (ms)", column, measured.p99)
}

// restartUnderLoad kills a server with a long tail. Times count from its launch.
func (b *bench) restartUnderLoad(results *table, column int, s *server, clients offsetClients) {
	b.prepareGroups(s, clients, clients.size(), changedPartitions)
	operations := clients.operations(changedPartitions.commit)
	b.killUnderLoad(s, operations)
	began := b.relaunch(s)
	b.checkServer(s, clients.reconnect(s))
	b.checkServer(s, operations[0]())
	results.add("After SIGKILL under load, first commit (s)", column, time.Since(began).Seconds())
	b.checkServer(s, clients.sample().verify())
	results.add(fmt.Sprint("After SIGKILL under load, ", sampledGroups, " groups are served (s)"), column, time.Since(began).Seconds())
	b.checkServer(s, clients.verify())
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
