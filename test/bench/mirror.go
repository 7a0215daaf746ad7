//go:build linux

package main

import (
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// awaitMirror waits until the broker has all commits, as long as the mirror makes progress.
func (b *bench) awaitMirror(s *server) {
	const metric = "kcoord_mirror_waiting_groups"
	for waiting := b.metric(s, metric); waiting > 0; {
		before := waiting
		rig.Await(b.t, "the mirror", func() bool {
			time.Sleep(b.turn / 2) // scrapes take CPU
			waiting = b.metric(s, metric)
			return waiting < before
		})
	}
}

// startMirrorBroker starts a Kafka that only gets the requests of kcoord. A kcoord with a fast mirror warms it up.
func (b *bench) startMirrorBroker() *rig.Broker {
	with := *b
	with.common = rig.Settings{"transaction.partition.verification.enable": "false"}
	broker := with.startKafka(b.t, 1)[0]
	b.create(broker, coordinatorTopic("__transaction_state", 1))

	c := b.startKcoordWith(broker, rig.Settings{"offsets.mirror.groups.per.second": "1000000", "offsets.mirror.interval.ms": "10"})
	defer c.Kill()
	clients := b.newOffsetClients(kcoordServer("kcoord", c), 4, b.groups, b.partitions[0])
	b.warmUp(kafkaServer(broker), clients.operations(changedPartitions.commit), load{name: "Mirror", warmup: b.warmup / 2, awaitsCompilers: true})
	return broker
}
