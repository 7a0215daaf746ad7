//go:build linux

package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// bulkFactor is the ratio of the groups in the mode bulk to -groups.
const bulkFactor = 20

// bulk measures operations that concern all groups. The broker is a real Kafka, because a reset waits for the mirror.
func (b *bench) bulk() {
	broker := b.startKafka(b.t, 1)[0]
	kafka, s := kafkaServer(broker), kcoordServer("kcoord", b.startKcoordWith(broker, rig.Settings{"metrics.group.lag": "off"}))
	b.warmUp(kafka, b.newOffsetClients(kafka, b.connections, b.groups, b.partitions[0]).operations((*offsetClient).commit), load{warmup: b.minorWarmup / 3})
	clients := b.newOffsetClients(s, b.connections, bulkFactor*b.groups, b.partitions[0])
	results := &table{title: "All of " + formatCount(clients.size()) + " groups", columns: []string{"result"}}
	defer results.print(b.out)
	for range b.repeats {
		b.checkServer(s, clients.fill())
		b.resetAll(results, s, kafka, clients)
	}
	b.deleteTopic(results, s, broker)
}

// resetAll moves all offsets back. Afterwards both kcoord and the broker must have the new ones.
func (b *bench) resetAll(results *table, s, kafka *server, clients offsetClients) {
	b.awaitMirror(s)
	began, cpu := time.Now(), b.cpuTime(s)
	out, err := s.kcoord.Admin("offsets", "reset", "--all-groups", "--all-topics", "--to-earliest", "--yes")
	results.add("`kcoord offsets reset --all-groups` (s)", 0, time.Since(began).Seconds())
	results.add("Reset, CPU of the server (s)", 0, (b.cpuTime(s) - cpu).Seconds())
	b.checkServer(s, err)
	if applied := strings.Count(out, "Applied to group "+clients.prefix()); applied != clients.size() {
		b.t.Fatalf("the reset has changed %d of %d groups", applied, clients.size())
	}
	results.add("Reset, warnings", 0, float64(strings.Count(out, "kcoord: warning:")))
	for _, at := range []*server{kafka, s} {
		b.check(clients.reconnect(at))
		b.checkServer(at, clients.forAllGroups((*offsetClient).expectStart))
	}
}

// expectStart checks that all offsets of a group are 0.
func (c *offsetClient) expectStart(g *group) error {
	c.fetchRequest.Groups[0].Group = g.name
	resp, err := ask(c.conn, c.fetchRequest, func(resp *kmsg.OffsetFetchResponse) int16 { return resp.Groups[0].ErrorCode })
	if err != nil {
		return err
	}
	for _, p := range resp.Groups[0].Topics[0].Partitions {
		if p.Offset != 0 {
			return fmt.Errorf("%w: partition %d of %s has %#x after the reset", errWrongOffset, p.Partition, g.name, p.Offset)
		}
	}
	return nil
}

// deleteTopic deletes a topic that one group has, while no group is in memory. The mirror is off, because it loads groups too.
func (b *bench) deleteTopic(results *table, s *server, broker *rig.Broker) {
	const misses = "kcoord_idle_memory_misses_total"
	name := b.newName()
	b.create(broker, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1})
	b.checkServer(s, retry(func() error { return s.address.Commit(name, name, 1) }))
	s.kill()
	s.kcoord.Settings["offsets.mirror.enable"] = "false"
	b.relaunch(s)
	s.kcoord.AwaitReady()
	b.awaitIdle(s)

	loads, cpu := b.metric(s, misses), b.cpuTime(s)
	resp, err := rig.Ask[*kmsg.DeleteTopicsResponse](s.address, &kmsg.DeleteTopicsRequest{Version: 4, TimeoutMillis: 50_000, TopicNames: []string{name}})
	b.checkServer(s, err)
	b.checkServer(s, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	rig.Await(b.t, "the deletion of the offset", func() bool { return strings.Contains(s.kcoord.Log(), "deleted the offsets") })
	results.add("Deleting a topic of one group, CPU (s)", 0, (b.cpuTime(s) - cpu).Seconds())
	results.add("Deleting a topic of one group, loaded groups", 0, b.metric(s, misses)-loads)
}
