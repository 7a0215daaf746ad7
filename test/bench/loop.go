//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/quantile"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// slowDisk runs a command whose syncs take 2 ms longer. With -D, the command keeps its process. With --seccomp-bpf, strace stops
// it at no other system call.
var slowDisk = []string{
	"strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_exit=2ms",
}

// loop compares the exactly-once loop on three brokers with and without sidecars. A transaction writes to two partitions, and
// commits an offset of a group's member. The slow disk applies only to kcoord, because Kafka does not sync.
func (b *bench) loop() {
	if _, err := exec.LookPath(slowDisk[0]); err != nil {
		b.t.Fatalf("the slow disk needs strace: %v", err)
	}
	b.common = rig.Settings{"connections.max.idle.ms": "86400000"} // a cluster's clients wait while the other warms up
	clusters := []*replicatedCluster{b.startReplicated(kafkaAlone, false), b.startReplicated(onAllBrokers, false)}
	b.compareLoops(clusters, load{name: "Exactly-once loop", warmup: b.warmup, awaitsCompilers: true})

	quorum := clusters[1].site.Kcoord
	for _, n := range quorum.Nodes {
		n.Stop()
		n.Wrapper = slowDisk
		quorum.Start()
	}
	b.compareLoops(clusters, load{name: "Each sync takes 2 ms more", warmup: b.warmup / 3})
}

// compareLoops connects new producers, and prints one table. The load sets the table's title and the warm-up.
func (b *bench) compareLoops(clusters []*replicatedCluster, l load) {
	var servers []*server
	var producers []map[rig.TransactionVersion][]*loopProducer
	prefix := b.newName() // both clusters get the same ids, and so the same coordinators
	for _, c := range clusters {
		v1, v2 := b.newLoopProducers(c, prefix, rig.V1), b.newLoopProducers(c, prefix, rig.V2)
		b.checkServer(c.server, each(slices.Concat(v1, v2), (*loopProducer).commit)) // no measured transaction is a producer's first
		// Both versions run at once, so that neither makes the JVM discard the other's compiled code.
		mixed := loopsOf(slices.Concat(v1[:txnProducers/2], v2[:txnProducers/2]))
		b.warmUp(c.server, mixed, l)
		servers, producers = append(servers, c.server), append(producers, map[rig.TransactionVersion][]*loopProducer{rig.V1: v1, rig.V2: v2})
	}
	results := comparisonOf(servers)
	results.title = l.name
	for _, version := range txnVersions {
		for _, count := range []int{txnProducers, 1} {
			b.takeLoopRounds(results, clusters, version, [][]*loopProducer{producers[0][version][:count], producers[1][version][:count]})
		}
	}
	for i, c := range clusters {
		b.verifyLoops(c, slices.Concat(producers[i][rig.V1], producers[i][rig.V2]))
	}
	results.print(b.out)
}

// takeLoopRounds measures the clusters in turns. The argument producers is by cluster.
func (b *bench) takeLoopRounds(results *table, clusters []*replicatedCluster, version rig.TransactionVersion, producers [][]*loopProducer) {
	name := fmt.Sprintf("Version %d, %d producers", version, len(producers[0]))
	if len(producers[0]) == 1 {
		name = fmt.Sprintf("Version %d, one producer", version)
	}
	var compilers []func() float64
	for _, c := range clusters {
		compilers = append(compilers, b.compilersShare(c.server))
	}
	for round := range b.rounds {
		for position := range clusters {
			i := (round + position) % len(clusters)
			for _, p := range producers[i] {
				p.endings = nil
			}
			syscall.Sync() // otherwise kcoord's syncs would wait for the pages that Kafka has written
			syncs := b.syncsOf(clusters[i])
			turn := b.takeTurn(clusters[i].server, loopsOf(producers[i]))
			var endings []time.Duration
			for _, p := range producers[i] {
				endings = append(endings, p.endings...)
			}
			results.add(name+", per second", i, turn.rate)
			results.add(name+", from the offsets to the commit's reply (ms)", i, milliseconds(quantile.Of(endings, 0.5)))
			results.add(name+", syncs of a transaction", i, syncs()/turn.count)
		}
	}
	for i, share := range compilers {
		results.add(name+", JIT compilers (% of CPU)", i, share())
	}
}

// syncsOf returns a function that tells how many raft entries the leader has since written. Each node syncs each entry once.
func (b *bench) syncsOf(c *replicatedCluster) func() float64 {
	if c.site.Kcoord == nil {
		return func() float64 { return 0 }
	}
	const metric = "kafka_coordinator_group_batch_flush_time_seconds_count"
	leader := &server{name: c.name, kcoord: b.sidecarThat(true, c)}
	before := b.metric(leader, metric)
	return func() float64 { return b.metric(leader, metric) - before }
}

// loopProducer is a txnProducer that is also the only member of a group. The offset that it commits is the number of its
// transaction.
type loopProducer struct {
	*txnProducer
	member     *member
	addOffsets *exchange[*kmsg.AddOffsetsToTxnResponse]
	offsets    *exchange[*kmsg.TxnOffsetCommitResponse]

	endings []time.Duration // for each transaction, the time from its first request about offsets to the reply to EndTxn
}

func (b *bench) newLoopProducers(c *replicatedCluster, prefix string, version rig.TransactionVersion) (all []*loopProducer) {
	metadata, err := ask(b.connect(c.server), &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new(transactionsTopic)}}},
		func(r *kmsg.MetadataResponse) int16 { return r.Topics[0].ErrorCode })
	b.checkServer(c.server, err)
	for i := range int32(txnProducers) {
		const groupKey, txnKey = 0, 1
		name, partition := fmt.Sprintf("%s-v%d-%02d", prefix, version, i), i%replicaCount
		p := &loopProducer{
			txnProducer: b.newTxnProducer(b.coordinatorOf(c, name, txnKey), name, version, metadata.Topics[0], partition, partition+replicaCount),
			member:      &member{conn: b.connectAsJava(b.coordinatorOf(c, name, groupKey)), group: name},
		}
		p.leader = b.connectAsJava(c.leaderOf(partition))
		all = append(all, p)
	}
	b.checkServer(c.server, each(all, (*loopProducer).join))
	return all
}

func (b *bench) coordinatorOf(c *replicatedCluster, name string, keyType int8) *server {
	found, err := ask(b.connect(c.server), &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: name, CoordinatorType: keyType},
		func(r *kmsg.FindCoordinatorResponse) int16 { return r.ErrorCode })
	b.checkServer(c.server, err)
	return c.at(net.JoinHostPort(found.Host, fmt.Sprint(found.Port)))
}

// join joins the group, and prepares the requests that name the member.
func (p *loopProducer) join() error {
	_, err := p.member.joinAndSync()
	if errors.Is(err, kerr.MemberIDRequired) {
		_, err = p.member.joinAndSync()
	}
	if err != nil {
		return err
	}
	version := int16(4)
	if p.version == rig.V2 {
		version = 5
	}
	p.addOffsets = newExchange(&kmsg.AddOffsetsToTxnRequest{
		Version: 3, TransactionalID: p.name, ProducerID: p.current.id, ProducerEpoch: p.current.epoch, Group: p.name,
	}, func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	p.offsets = newExchange(&kmsg.TxnOffsetCommitRequest{
		Version: version, TransactionalID: p.name, Group: p.name, Generation: p.member.generation, MemberID: p.member.id,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: transactionsTopic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1, Metadata: new("")}},
		}},
	}, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	return nil
}

// commit runs one transaction.
func (p *loopProducer) commit() error {
	if err := p.write(); err != nil {
		return err
	}
	began := time.Now()
	if p.version == rig.V1 {
		if err := p.send(p.coordinator, p.addOffsets.once); err != nil {
			return err
		}
	}
	req := p.offsets.request.(*kmsg.TxnOffsetCommitRequest)
	req.ProducerID, req.ProducerEpoch, req.Topics[0].Partitions[0].Offset = p.current.id, p.current.epoch, int64(p.committed+1)
	if err := p.send(p.member.conn, p.offsets.once); err != nil {
		return err
	}
	if err := p.endTxn(); err != nil {
		return err
	}
	p.endings = append(p.endings, time.Since(began))
	return nil
}

// verifyOffset checks that the group has the offset of the latest acknowledged transaction.
func (p *loopProducer) verifyOffset() error {
	resp, err := ask(p.member.conn, &kmsg.OffsetFetchRequest{
		Version: 7, Group: p.name, RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: transactionsTopic, Partitions: []int32{0}}},
	}, func(r *kmsg.OffsetFetchResponse) int16 {
		if len(r.Topics) == 0 {
			return cmp.Or(r.ErrorCode, kerr.UnknownServerError.Code)
		}
		return cmp.Or(r.ErrorCode, r.Topics[0].Partitions[0].ErrorCode)
	})
	if err != nil {
		return err
	}
	if got := resp.Topics[0].Partitions[0].Offset; got != int64(p.committed) {
		return fmt.Errorf("%s has the offset %d after %d transactions", p.name, got, p.committed)
	}
	return nil
}

// verifyLoops checks the owner, the offsets and the records of the producers.
func (b *bench) verifyLoops(c *replicatedCluster, producers []*loopProducer) {
	var writers []*txnProducer
	for _, p := range producers {
		writers = append(writers, p.txnProducer)
	}
	b.checkOwner(c, writers)
	b.checkServer(c.server, each(producers, (*loopProducer).verifyOffset))
	c.writers = append(c.writers, writers...)
	b.checkServer(c.server, b.verifyRecords(c.broker, transactionsTopic, c.writers))
}

func loopsOf(producers []*loopProducer) (all []operation) {
	for _, p := range producers {
		all = append(all, p.commit)
	}
	return all
}
