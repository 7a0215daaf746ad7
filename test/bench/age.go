//go:build linux

package main

import (
	"errors"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	busyInterval = 10 * time.Second // between two commits of a busy group
	ageTurns     = 500              // more than the age of 100,000 groups, in seconds
)

// mirrorAge measures how old the copy at a real Kafka gets while all groups are busy. One more group numbers its
// commits, so its copy shows an age that does not rely on kcoord's metric.
func (b *bench) mirrorAge() {
	broker := b.startKafka(b.t, 1)[0]
	kafka, s := kafkaServer(broker), kcoordServer("kcoord", b.startKcoordWith(broker, rig.Settings{"metrics.group.lag": "off"}))
	b.warmUp(kafka, b.newOffsetClients(kafka, b.connections, b.groups, b.partitions[0]).operations((*offsetClient).commit), load{warmup: b.minorWarmup / 3})
	clients := b.newOffsetClients(s, b.connections, b.sizes[len(b.sizes)-1], b.partitions[0])
	b.checkServer(s, clients.fill())

	probe := b.newName()
	var reported, seen float64
	var acknowledged []time.Time // by offset of the probe
	writes, brokerCPU, began := b.metric(s, "kcoord_mirror_writes_total"), b.cpuTime(kafka), time.Now()
	rate := max(clients.size()/int(busyInterval.Seconds()), 10*len(clients))
	busy := b.measureAt(rate, s, clients.operations((*offsetClient).commit), func() {
		for ; time.Since(began) < ageTurns*b.turn; time.Sleep(b.turn) {
			b.checkServer(s, retry(func() error { return s.address.Commit(probe, topic, int64(len(acknowledged))) }))
			now := time.Now()
			acknowledged = append(acknowledged, now)
			reported = max(reported, b.metric(s, "kcoord_mirror_age_seconds")) // first, so it covers all that the broker lacks below
			var copied int64
			b.checkServer(kafka, retry(func() (err error) {
				copied, err = broker.Direct.Offset(probe, topic)
				return err
			}))
			if lacking := acknowledged[copied+1:]; len(lacking) > 0 {
				seen = max(seen, now.Sub(lacking[0]).Seconds())
			}
		}
	})
	seconds := time.Since(began).Seconds()
	results := &table{title: "Mirror, " + formatCount(clients.size()) + " busy groups", columns: []string{"result"}}
	results.add("Commits per second", 0, busy.rate)
	results.add("Mirrored groups per second", 0, (b.metric(s, "kcoord_mirror_writes_total")-writes)/seconds)
	results.add("Highest age that kcoord reports (s)", 0, reported)
	results.add("Highest age of one group at the broker (s)", 0, seen)
	results.add("kcoord's CPU for a commit (µs)", 0, busy.cpu)
	results.add("Kafka's CPU for a commit at kcoord (µs)", 0, (b.cpuTime(kafka)-brokerCPU).Seconds()*1e6/busy.count)
	results.print(b.out)
	if seen > reported {
		b.check(errors.New("the copy at the broker is older than kcoord reports"))
	}
}
