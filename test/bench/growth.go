//go:build linux

package main

import (
	"cmp"
	"errors"
	"regexp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// refusals compares a small and a large group whose transactional commits kcoord refuses. Each measured commit names one
// partition.
func (b *bench) refusals() {
	dev := rig.DevWith(b.t, rig.Merge(rig.Settings{"history.enable": "false", "topics.refresh.interval.ms": "60000"}, b.settings))
	var servers []*server
	operations := map[*server]operation{}
	for _, partitions := range []int{100, 10_000} {
		s := &server{name: formatCount(partitions) + " partitions", address: dev.Direct, processes: []process{dev.Dev}}
		c := b.newOffsetClients(s, 1, 1, partitions)[0]
		g := c.groups[0]
		b.create(dev, kmsg.CreateTopicsRequestTopic{Topic: g.name, NumPartitions: int32(partitions), ReplicationFactor: 1})
		b.checkServer(s, send(c.conn, rawclient.CommitRequest(g.name, "", -1, g.name, 0, partitions, 0, new("")), firstCommitError))
		b.checkServer(s, retry(func() error { return c.initProducer(g) }))
		b.checkServer(s, refusedCommit(c.conn, g, partitions))
		servers, operations[s] = append(servers, s), func() error { return refusedCommit(c.conn, g, 1) }
	}
	b.report(servers, load{name: "Refused commit", prepare: func(s *server) ([]operation, func() error) {
		return []operation{operations[s]}, nil
	}})
}

// refusedCommit sends offsets without a member, and aborts the transaction. The topic has the name of the group.
func refusedCommit(conn *rawclient.Conn, g *group, partitions int) error {
	id, epoch := g.producer.id, g.producer.epoch
	err := send(conn, &kmsg.AddOffsetsToTxnRequest{Version: 1, TransactionalID: g.name, ProducerID: id, ProducerEpoch: epoch, Group: g.name},
		func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	if err != nil {
		return err
	}
	g.sent++
	offsets := make([]kmsg.TxnOffsetCommitRequestTopicPartition, partitions)
	for i := range offsets {
		offsets[i] = kmsg.TxnOffsetCommitRequestTopicPartition{Partition: int32(i), Offset: g.sent, LeaderEpoch: -1}
	}
	err = send(conn, &kmsg.TxnOffsetCommitRequest{
		Version: 2, TransactionalID: g.name, ProducerID: id, ProducerEpoch: epoch, Group: g.name,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: g.name, Partitions: offsets}},
	}, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	if !errors.Is(err, kerr.UnsupportedForMessageFormat) {
		return errors.Join(errors.New("the member check has not refused a commit"), err)
	}
	return send(conn, &kmsg.EndTxnRequest{Version: 1, TransactionalID: g.name, ProducerID: id, ProducerEpoch: epoch},
		func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
}

// nothingToUndo matches the result of a complete search. The groups have only committed.
var nothingToUndo = regexp.MustCompile("the history has no change|choose one row")

// history reads the history of all groups from a new watch, and again with ten times as many groups. The watch has one
// shard, which stands for 50 times as many groups.
func (b *bench) history() {
	broker := b.startKafka(b.t, 1)[0]
	kafka := kafkaServer(broker)
	few := max(b.groups/10, 1)
	results := &table{columns: []string{formatCount(few) + " groups", formatCount(10*few) + " groups"}, hasRatios: true}
	for column, added := range []int{few, 9 * few} {
		b.checkServer(kafka, b.newOffsetClients(kafka, min(b.connections, added), added, b.partitions[0]).fill())
		n := rig.NewWatch(broker, rig.Merge(rig.Settings{"offsets.topic.num.partitions": "1"}, b.settings))
		n.Start()
		b.awaitFirstRead(n)
		watch := &server{name: "kcoord watch", processes: []process{n}, kcoord: n}
		for range b.repeats {
			b.awaitIdle(watch)
			before := b.cpuTime(watch)
			out, err := n.Admin("offsets", "undo", "--all-groups", "--dry-run")
			results.add("Search of the history for an undo, CPU (ms)", column, milliseconds(b.cpuTime(watch)-before))
			if !nothingToUndo.MatchString(out) {
				b.t.Fatalf("the search has not ended as expected: %v", cmp.Or(err, errors.New(out)))
			}
		}
		n.Kill()
	}
	results.print(b.out)
}
