//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// A transaction writes one batch to each of two partitions.
const (
	txnBatchRecords = 5
	txnValueBytes   = 100
)

// txnProducer sends the requests of Java's transactional producer. The key of a record is the transactional id, and its value
// begins with its number among the producer's records in the partition.
type txnProducer struct {
	coordinator *rawclient.Conn
	leader      *rawclient.Conn // of both partitions
	name        string
	version     rig.TransactionVersion
	partitions  []int32
	backoff     time.Duration // after CONCURRENT_TRANSACTIONS

	current   producerID
	sequence  int32
	committed int // transactions
	retries   int // after CONCURRENT_TRANSACTIONS

	records []recordbatch.Record
	add     *exchange[*kmsg.AddPartitionsToTxnResponse]
	produce *exchange[*kmsg.ProduceResponse]
	end     *exchange[*kmsg.EndTxnResponse]
}

// newTxnProducer connects a producer, and gets its producer id.
func (b *bench) newTxnProducer(s *server, name string, version rig.TransactionVersion, t kmsg.MetadataResponseTopic, partitions ...int32) *txnProducer {
	conn := b.connectAsJava(s)
	p := &txnProducer{coordinator: conn, leader: conn, name: name, version: version, partitions: partitions, backoff: backoff}
	resp, err := ask(conn, &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &name, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1},
		func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	b.checkServer(s, err)
	p.current = producerID{resp.ProducerID, resp.ProducerEpoch}
	p.prepareRequests(t)
	return p
}

// connectAsJava sends the name of Java's client, with which kcoord also guards against late requests.
func (b *bench) connectAsJava(s *server) *rawclient.Conn {
	conn := b.connect(s)
	greeting := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "apache-kafka-java", ClientSoftwareVersion: rig.KafkaVersion}
	b.checkServer(s, send(conn, greeting, func(r *kmsg.ApiVersionsResponse) int16 { return r.ErrorCode }))
	return conn
}

func (p *txnProducer) prepareRequests(t kmsg.MetadataResponseTopic) {
	for i := range int64(txnBatchRecords) {
		p.records = append(p.records, recordbatch.Record{Offset: i, Key: []byte(p.name), Value: make([]byte, txnValueBytes), Headers: []byte{0}})
	}
	produceVersion, endVersion := int16(11), int16(4)
	if p.version == rig.V2 {
		produceVersion, endVersion = 13, 5
	}
	p.add = newExchange(&kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: p.name, ProducerID: p.current.id, ProducerEpoch: p.current.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: *t.Topic, Partitions: p.partitions}},
	}, func(r *kmsg.AddPartitionsToTxnResponse) int16 {
		return cmp.Or(r.Topics[0].Partitions[0].ErrorCode, r.Topics[0].Partitions[1].ErrorCode)
	})
	p.produce = newExchange(&kmsg.ProduceRequest{
		Version: produceVersion, TransactionID: &p.name, Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{
			Topic: *t.Topic, TopicID: t.TopicID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.partitions[0]}, {Partition: p.partitions[1]}},
		}},
	}, func(r *kmsg.ProduceResponse) int16 {
		return cmp.Or(r.Topics[0].Partitions[0].ErrorCode, r.Topics[0].Partitions[1].ErrorCode)
	})
	p.end = newExchange(&kmsg.EndTxnRequest{Version: endVersion, TransactionalID: p.name, Commit: true}, func(r *kmsg.EndTxnResponse) int16 {
		if r.ErrorCode == 0 && p.version == rig.V2 { // each of these responses is new, so the exchange decodes it
			p.current, p.sequence = producerID{r.ProducerID, r.ProducerEpoch}, 0
		}
		return r.ErrorCode
	})
}

// commit runs one transaction.
func (p *txnProducer) commit() error {
	if err := p.write(); err != nil {
		return err
	}
	return p.endTxn()
}

// write begins a transaction, and writes its records.
func (p *txnProducer) write() error {
	if p.version == rig.V1 {
		if err := p.send(p.coordinator, p.add.once); err != nil {
			return err
		}
	}
	p.fillBatches()
	if err := p.send(p.leader, p.produce.once); err != nil {
		return err
	}
	p.sequence += txnBatchRecords
	return nil
}

// endTxn commits the open transaction.
func (p *txnProducer) endTxn() error {
	end := p.end.request.(*kmsg.EndTxnRequest)
	end.ProducerID, end.ProducerEpoch = p.current.id, p.current.epoch
	if err := p.send(p.coordinator, p.end.once); err != nil {
		return err
	}
	p.committed++
	return nil
}

func (p *txnProducer) fillBatches() {
	now := time.Now().UnixMilli()
	for i := range p.records {
		p.records[i].Timestamp = now
		binary.BigEndian.PutUint64(p.records[i].Value, uint64(p.committed*txnBatchRecords+i))
	}
	partitions := p.produce.request.(*kmsg.ProduceRequest).Topics[0].Partitions
	batch := recordbatch.Encode(partitions[0].Records[:0], recordbatch.Header{
		LeaderEpoch: -1, Attributes: recordbatch.Transactional, BaseTimestamp: now, MaxTimestamp: now,
		ProducerID: p.current.id, ProducerEpoch: p.current.epoch, BaseSequence: p.sequence,
		Count: txnBatchRecords, LastOffsetDelta: txnBatchRecords - 1,
	}, p.records)
	partitions[0].Records, partitions[1].Records = batch, batch
}

// send retries a request, with the producer's own backoff while its previous transaction is not complete.
func (p *txnProducer) send(conn *rawclient.Conn, once func(*rawclient.Conn) error) error {
	return retry(func() error {
		for began := time.Now(); ; time.Sleep(p.backoff) {
			err := once(conn)
			if !errors.Is(err, kerr.ConcurrentTransactions) || time.Since(began) > rawclient.ResponseTimeout {
				return err
			}
			p.retries++
		}
	})
}

// verifyRecords checks that a read_committed consumer gets the records of all acknowledged transactions, once and in order.
func (b *bench) verifyRecords(broker *rig.Broker, topic string, producers []*txnProducer) error {
	type stream struct {
		producer  string
		partition int32
	}
	read, written, missing := map[stream]int{}, map[stream]int{}, 0
	for _, p := range producers {
		for _, partition := range p.partitions {
			written[stream{p.name, partition}] = p.committed * txnBatchRecords
			missing += p.committed * txnBatchRecords
		}
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(string(broker.Direct)), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer consumer.Close()
	for missing > 0 {
		ctx, cancel := context.WithTimeout(b.t.Context(), rawclient.ResponseTimeout)
		fetches := consumer.PollFetches(ctx)
		cancel()
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("%d committed records are missing: %w", missing, err)
		}
		for r := range fetches.RecordsAll() {
			s, number := stream{string(r.Key), r.Partition}, int(binary.BigEndian.Uint64(r.Value))
			if number != read[s] || number >= written[s] {
				return fmt.Errorf("partition %d has record %d of %s after %d of its %d records", s.partition, number, s.producer, read[s], written[s])
			}
			read[s]++
			missing--
		}
	}
	return nil
}
