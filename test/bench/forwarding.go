//go:build linux

package main

import (
	"bytes"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/rawclient"
	"github.com/kcoord/kcoord/test/rig"
)

const (
	batchRecords = 1000 // of about 1,000 bytes each
	fetchBatches = 64   // more than the CPU's caches hold
	streams      = 4    // connections; more of them would only queue
)

// forwarding sends uncompressed batches to one partition. The clients neither build nor decode them.
func (b *bench) forwarding() {
	kafka := b.sharedKafka()
	gateway := b.startKcoord(kafka.For(b.t), 1, "").Nodes[0]
	_, port, _ := strings.Cut(gateway.Settings["gateway.listen"], "=")
	direct := kafkaServer(kafka)
	direct.name = "direct"
	through := &server{name: "through kcoord", address: rig.Address(port), processes: []process{kafka, gateway}}

	batch := newBatch()
	written, read := kafka.For(b.t).NewTopic(), kafka.For(b.t).NewTopic()
	fill := producer(b.connect(direct), read, batch)
	for range fetchBatches {
		b.check(fill())
	}
	stream := func(name, topic string, client func(*rawclient.Conn, string, []byte) operation) load {
		return load{name: name, warmup: b.minorWarmup, prepare: func(s *server) (all []operation, _ func() error) {
			for range min(streams, b.connections) {
				all = append(all, client(b.connect(s), topic, batch))
			}
			return all, nil
		}}
	}
	produce := stream("Produce of 1 MB", written, producer)
	produce.reset = func() { kafka.For(b.t).RecreateTopic(written) } // otherwise the disk would set the speed
	b.report([]*server{direct, through}, stream("Fetch of 1 MB", read, consumer), produce)
}

func newBatch() []byte {
	now := time.Now().UnixMilli()
	records := make([]recordbatch.Record, batchRecords)
	for i := range records {
		records[i] = recordbatch.Record{Offset: int64(i), Timestamp: now, Value: bytes.Repeat([]byte{byte(i)}, 991), Headers: []byte{0}}
	}
	return recordbatch.Encode(nil, recordbatch.Header{
		LeaderEpoch: -1, LastOffsetDelta: batchRecords - 1, BaseTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, Count: batchRecords,
	}, records)
}

func producer(conn *rawclient.Conn, topic string, batch []byte) operation {
	req := &kmsg.ProduceRequest{
		Version: 12, Acks: 1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}},
	}
	return func() error {
		return send(conn, req, func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	}
}

func consumer(conn *rawclient.Conn, topic string, batch []byte) operation {
	partitions := []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}
	partitions[0].PartitionMaxBytes = int32(len(batch))
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.Topics = 12, []kmsg.FetchRequestTopic{{Topic: topic, Partitions: partitions}}
	return func() error {
		partitions[0].FetchOffset = (partitions[0].FetchOffset + batchRecords) % (fetchBatches * batchRecords)
		resp, err := ask(conn, req, func(r *kmsg.FetchResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		const setByBroker = 16 // base offset, length and leader epoch
		if err == nil && !bytes.HasSuffix(resp.Topics[0].Partitions[0].RecordBatches, batch[setByBroker:]) {
			return errors.New("the fetched batch differs from the produced one")
		}
		return err
	}
}
