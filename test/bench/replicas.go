//go:build linux

package main

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// replicas shows what each choice of machines for the sidecars costs a cluster with replication 3.
func (b *bench) replicas() { b.compareChoices(false, kafkaAlone, onAllBrokers, onNewBrokers) }

// replicasWithTLS leaves out sidecars on new brokers, because no record passes through those.
func (b *bench) replicasWithTLS() { b.compareChoices(true, kafkaAlone, onAllBrokers) }

// replicatedLoad is a load whose clients are connected.
type replicatedLoad struct {
	name    string
	clients [][]operation // by cluster
	// bulkRate is set for a load that writes as much as it can. It is an upper bound for the bytes that all replicas
	// write in a second. The latency of such a load would only measure the clients' queue.
	bulkRate float64
}

func (b *bench) compareChoices(hasTLS bool, choices ...choice) {
	b.common = rig.Settings{"connections.max.idle.ms": "86400000"} // a cluster's clients wait while the others warm up
	loads := []replicatedLoad{
		{name: "Produce of 1 MB", bulkRate: maxWriteRate / 2}, {name: "Produce of 16 kB", bulkRate: maxWriteRate / 16}, {name: "Produce of 1 kB"},
		{name: "Transaction version 1"}, {name: "Transaction version 2"},
	}
	var clusters []*replicatedCluster
	var servers []*server
	var producers [][]*txnProducer
	for _, ch := range choices {
		c := b.startReplicated(ch, hasTLS)
		large, medium, small := b.replicatedProducers(c, newBatch(1000)), b.replicatedProducers(c, newBatch(16)), b.replicatedProducers(c, newBatch(1))
		v1, v2 := b.replicatedTxnProducers(c, rig.V1), b.replicatedTxnProducers(c, rig.V2)
		for i, clients := range [][]operation{large, medium, inTurn(small), inTurn(commitsOf(v1)), inTurn(commitsOf(v2))} {
			loads[i].clients = append(loads[i].clients, clients)
		}
		// All loads run at once, so that none makes the JVM discard another's compiled code. Large batches would fill the disk.
		mixed := slices.Concat(medium, small, inTurn(commitsOf(v1)), inTurn(commitsOf(v2)))
		b.warmUp(c.server, mixed, load{name: "Records and transactions", warmup: b.warmup, awaitsCompilers: true})
		b.emptyRecords(c)
		clusters, servers, producers = append(clusters, c), append(servers, c.server), append(producers, slices.Concat(v1, v2))
	}
	title := "Without TLS"
	if hasTLS {
		title = "With TLS"
	}
	costs := comparisonOf(servers)
	costs.title = title
	var compilers []func() float64
	for _, s := range servers {
		compilers = append(compilers, b.compilersShare(s))
	}
	for _, l := range loads {
		b.takeReplicatedRounds(costs, clusters, l)
		b.t.Logf("measured %q", l.name)
	}
	for i, c := range clusters {
		costs.add("JIT compilers (% of CPU)", i, compilers[i]())
		b.checkServer(c.server, each(producers[i], (*txnProducer).commit)) // a short turn does not reach all producers
		b.checkOwner(c, producers[i])
		b.checkServer(c.server, b.verifyRecords(c.broker, transactionsTopic, producers[i]))
	}
	costs.print(b.out)

	restarts := &table{title: title, columns: costs.columns}
	for i, c := range clusters {
		if c.site.Kcoord != nil {
			b.measureRestarts(restarts, i, c)
		}
	}
	restarts.print(b.out)
}

// inTurn returns one client that runs the operations one after the other. So no request waits for another, and no transaction
// waits for the markers of its producer's previous one.
func inTurn(operations []operation) []operation {
	next := 0
	return []operation{func() error {
		next++
		return operations[next%len(operations)]()
	}}
}

func (b *bench) takeReplicatedRounds(results *table, clusters []*replicatedCluster, l replicatedLoad) {
	for round := range b.rounds {
		for position := range clusters {
			i := (round + position) % len(clusters)
			if l.bulkRate > 0 {
				b.touchMemory(int(b.turn.Seconds() * l.bulkRate))
				results.add(l.name+", CPU (µs)", i, b.takeTurn(clusters[i].server, l.clients[i]).cpu)
				b.emptyRecords(clusters[i]) // otherwise the disk would set the speed
				continue
			}
			syscall.Sync() // otherwise kcoord's syncs would wait for the pages that Kafka has written
			turn := b.takeTurn(clusters[i].server, l.clients[i])
			results.add(l.name+", median (ms)", i, turn.median)
			results.add(l.name+", p99 (ms)", i, turn.p99)
		}
	}
}

// measureRestarts restarts sidecars as systemctl does, while producers write to all brokers with records.
func (b *bench) measureRestarts(results *table, column int, c *replicatedCluster) {
	producers, before := b.retryingProducers(c), b.leaderEpochs(c)
	b.takeTurn(c.server, producers) // they connect
	for _, role := range []string{"a follower", "the leader"} {
		var longest time.Duration
		for range b.repeats {
			n := b.sidecarThat(role == "the leader", c)
			var shutdown time.Duration
			latencies, err := repeat(producers, unlimited, func() {
				began := time.Now()
				n.Stop()
				shutdown = time.Since(began)
				c.site.Kcoord.Start()
				time.Sleep(2 * b.turn) // the node catches up
			})
			b.checkServer(c.server, err)
			b.t.Logf("%s: %s stopped in %.2f s, and producers paused for %.2f s", c.name, role, shutdown.Seconds(), slices.Max(latencies).Seconds())
			longest = max(longest, slices.Max(latencies))
		}
		results.add(fmt.Sprintf("Restart of %s, longest pause (s)", role), column, longest.Seconds())
	}
	moved := 0
	for partition, epoch := range b.leaderEpochs(c) {
		if epoch != before[partition] {
			moved++
		}
	}
	results.add("Partitions whose leader has moved", column, float64(moved))
}
