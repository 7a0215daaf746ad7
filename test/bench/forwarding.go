//go:build linux

package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	fetchBatches = 64 // of 1 MB, they are more than the CPU's caches hold
	streams      = 4  // connections; more of them would only queue

	maxWriteRate = 2 << 30 // bytes per second; more than a broker writes to one partition
)

// promptDeletion makes a broker remove the files of a deleted topic at once, because the loads write gigabytes.
var promptDeletion = rig.Settings{"log.segment.delete.delay.ms": "50", "log.initial.task.delay.ms": "50"}

// forwarding sends uncompressed batches to one partition. The clients neither build nor decode them. The CPU time is
// that of the proxy alone.
func (b *bench) forwarding() {
	haproxy := b.findHAProxy()
	kafka := rig.NewBrokers(b.t, 1, rig.Merge(promptDeletion, rig.Settings{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": rig.SecuredFile("server.pem"),
	}))[0]
	kafka.JVM = rig.ProductionJVM
	encrypted := kafka.Listen("TLS", "SSL")
	kafka.Start()
	loads := append(b.recordLoads(kafka, "1 MB", 1000), b.recordLoads(kafka, "16 kB", 16)...)

	b.report(append([]*server{b.startSpliceProxy(kafka.Client)}, b.routesTo(kafka, kafka.Client, haproxy)...), loads...)

	servers, encrypt := b.routesTo(kafka, encrypted, haproxy), b.encrypt()
	for _, s := range servers {
		s.logIn = func(conn *rawclient.Conn) (*rawclient.Conn, error) { return encrypt(conn), nil }
	}
	for i := range loads {
		loads[i].name += " with TLS"
	}
	b.report(servers, loads...)
}

// routesTo returns the ways to a listener of the broker: through haproxy if its path is not empty, through kcoord, and
// directly.
func (b *bench) routesTo(kafka *rig.Broker, l *rig.Listener, haproxy string) (all []*server) {
	if haproxy != "" {
		all = append(all, b.startHAProxy(haproxy, l))
	}
	if b.against != "" {
		all = append(all, b.startGateway("other kcoord", b.against, kafka, l))
	}
	return append(all, b.startGateway("kcoord", "", kafka, l), &server{name: "no proxy", address: rig.Address(l.Address), isKafka: true})
}

// startGateway returns the broker's port of a new gateway. An empty executable is the current build.
func (b *bench) startGateway(name, executable string, kafka *rig.Broker, l *rig.Listener) *server {
	n := b.newKcoord(kafka)
	n.Executable, n.Settings["upstream"], n.Settings["upstream.security.protocol"] = executable, l.Address, l.Protocol
	if l.Protocol == "SSL" {
		n.Settings["ssl.keystore.location"], n.Settings["upstream.ssl.truststore.location"] = rig.SecuredFile("server.pem"), rig.SecuredFile("ca.crt")
	}
	n.Start()
	n.AwaitReady()
	_, port, _ := strings.Cut(n.Settings["gateway.listen"], "=")
	return &server{name: name, address: rig.Address(port), processes: []process{n}}
}

// encrypt returns a function that adds TLS to a connection.
func (b *bench) encrypt() func(*rawclient.Conn) *rawclient.Conn {
	config := b.tlsConfig()
	return func(conn *rawclient.Conn) *rawclient.Conn { return rawclient.New(tls.Client(conn.Conn, config)) }
}

func (b *bench) tlsConfig() *tls.Config {
	authority, err := os.ReadFile(rig.SecuredFile("ca.crt"))
	b.check(err)
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	config.RootCAs.AppendCertsFromPEM(authority)
	return config
}

// recordLoads returns the Fetch and the Produce of batches with a number of records.
func (b *bench) recordLoads(kafka *rig.Broker, size string, records int) []load {
	batch, written, read := newBatch(records), kafka.NewTopic(), kafka.NewTopic()
	direct := b.connect(kafkaServer(kafka))
	fill := producer(direct, read, batch)
	for range fetchBatches {
		b.check(fill())
	}
	metadata, err := ask(direct, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &read}}},
		func(r *kmsg.MetadataResponse) int16 { return r.Topics[0].ErrorCode })
	b.check(err)
	stream := func(name string, client func(*rawclient.Conn) operation) load {
		warmup := b.minorWarmup / 4 // the loads of a table warm up the same code
		return load{name: name + " of " + size, warmup: warmup, prepare: func(s *server) (all []operation, _ func() error) {
			for range min(streams, b.connections) {
				all = append(all, client(b.connect(s)))
			}
			return all, nil
		}}
	}
	fetch := stream("Fetch", func(conn *rawclient.Conn) operation {
		return consumer(conn, metadata.Topics[0].TopicID, batch, records)
	})
	produce := stream("Produce", func(conn *rawclient.Conn) operation { return producer(conn, written, batch) })
	produce.reset = func() {
		b.emptyTopic(kafka, written) // otherwise the disk would set the speed
		b.touchMemory(int(b.turn.Seconds() * maxWriteRate))
	}
	return []load{fetch, produce}
}

// emptyTopic waits until the broker has removed the topic's files. Otherwise the next turn would pay for that.
func (b *bench) emptyTopic(kafka *rig.Broker, topic string) {
	kafka.RecreateTopic(topic)
	rig.Await(b.t, "the removal of the files of "+topic, func() bool {
		left, err := filepath.Glob(filepath.Join(kafka.Settings["log.dirs"], "*-delete"))
		return err == nil && len(left) == 0
	})
}

// touchMemory uses and frees the memory that the page cache gets next. The host of a virtual machine may have taken free
// memory back. Its first use then costs the broker several times as much as the rest of a Produce, in some turns but not in others.
func (b *bench) touchMemory(size int) {
	memory, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
	b.check(err)
	b.check(unix.Munmap(memory))
}

// newBatch returns a batch whose records have about 1,000 bytes each.
func newBatch(count int) []byte { return newBatchAt(count, time.Now()) }

func newBatchAt(count int, at time.Time) []byte {
	now := at.UnixMilli()
	records := make([]recordbatch.Record, count)
	for i := range records {
		records[i] = recordbatch.Record{Offset: int64(i), Timestamp: now, Value: bytes.Repeat([]byte{byte(i)}, 991), Headers: []byte{0}}
	}
	return recordbatch.Encode(nil, recordbatch.Header{
		LeaderEpoch: -1, LastOffsetDelta: int32(count) - 1, BaseTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, Count: int32(count),
	}, records)
}

func producer(conn *rawclient.Conn, topic string, batch []byte) operation {
	return producerTo(conn, topic, 0, leaderOnly, batch)
}

// These are values of acks.
const (
	leaderOnly  = 1
	allReplicas = -1
)

func producerTo(conn *rawclient.Conn, topic string, partition int32, acks int16, batch []byte) operation {
	req := &kmsg.ProduceRequest{
		Version: 12, Acks: acks, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}}}},
	}
	return func() error {
		return send(conn, req, func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	}
}

// consumer uses a version whose responses end with the brokers' addresses, because a gateway must walk through those.
func consumer(conn *rawclient.Conn, topic [16]byte, batch []byte, records int) operation {
	partitions := []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}
	partitions[0].PartitionMaxBytes = int32(len(batch))
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.Topics = 17, []kmsg.FetchRequestTopic{{TopicID: topic, Partitions: partitions}}
	return func() error {
		partitions[0].FetchOffset = (partitions[0].FetchOffset + int64(records)) % int64(fetchBatches*records)
		resp, err := ask(conn, req, func(r *kmsg.FetchResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		const setByBroker = 16 // base offset, length and leader epoch
		if err == nil && !bytes.HasSuffix(resp.Topics[0].Partitions[0].RecordBatches, batch[setByBroker:]) {
			return errors.New("the fetched batch differs from the produced one")
		}
		return err
	}
}
