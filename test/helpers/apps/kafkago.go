package apps

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/protocol"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// LostConnection begins the line that kafka-go prints for a request that got no response.
const LostConnection = "lost connection:"

// kafkaGoPartitions is the number of partitions that the input of kafka-go must have.
const kafkaGoPartitions = 3

// runKafkaGo copies each partition with a transactional id of its own. The producers share a Client, so the requests of
// one transaction use any connection of its pool.
func runKafkaGo(ctx context.Context, a App) error {
	transport := &kafka.Transport{ClientID: a.Name}
	if a.User != "" {
		transport.SASL = plain.Mechanism{Username: a.User, Password: a.User}
	}
	client := &kafka.Client{Addr: kafka.TCP(a.Bootstrap...), Transport: transport}
	copiers, ctx := errgroup.WithContext(ctx)
	for p := range kafkaGoPartitions {
		c := &kafkaGoCopier{App: a, client: client, id: fmt.Sprint(p, ".", a.Name), partition: p}
		copiers.Go(func() error { return c.run(ctx) })
	}
	return copiers.Wait()
}

// kafkaGoCopier copies one partition. kafka-go has only the single requests of a transaction, and repeats none of them.
type kafkaGoCopier struct {
	App
	client    *kafka.Client
	id        string
	partition int

	kafka.ProducerSession
	sequence int32
	from, to int64 // the offsets of the input in this transaction; to is exclusive
}

func (c *kafkaGoCopier) run(ctx context.Context) error {
	if err := sendEach(ctx, c.initProducer, c.fetchOffset); err != nil {
		return err
	}
	for {
		for c.to = c.from; c.to == c.from; {
			if err := sendEach(ctx, c.fetch); err != nil {
				return err
			}
		}
		if err := sendEach(ctx, c.addPartition, c.produce, c.addOffsets, c.commitOffset, c.commit); err != nil {
			return err
		}
		fmt.Println("committed", c.partition)
		c.sequence += int32(c.to - c.from)
		c.from = c.to
	}
}

// sendEach repeats each request until it succeeds. It returns the first error that the protocol does not let a client retry.
func sendEach(ctx context.Context, requests ...func(context.Context) error) error {
	for _, send := range requests {
		for err := send(ctx); err != nil; err = send(ctx) {
			switch code, isCode := errors.AsType[kafka.Error](err); {
			case ctx.Err() != nil:
				return err
			case !isCode:
				fmt.Println(LostConnection, err)
			case code == kafka.ConcurrentTransactions:
			case code.Temporary(), code == kafka.BrokerNotAvailable:
				fmt.Println("retry:", code.Title())
			default:
				return err
			}
			time.Sleep(250 * time.Millisecond)
		}
	}
	return nil
}

func (c *kafkaGoCopier) initProducer(ctx context.Context) error {
	resp, err := c.client.InitProducerID(ctx, &kafka.InitProducerIDRequest{
		TransactionalID: c.id, TransactionTimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1,
	})
	if err != nil {
		return err
	}
	c.ProducerSession = *resp.Producer
	return resp.Error
}

func (c *kafkaGoCopier) fetchOffset(ctx context.Context) error {
	resp, err := c.client.OffsetFetch(ctx, &kafka.OffsetFetchRequest{GroupID: c.Name, Topics: map[string][]int{c.Input: {c.partition}}})
	if err != nil {
		return err
	}
	if resp.Error != nil {
		return resp.Error
	}
	p := resp.Topics[c.Input][0]
	c.from = max(p.CommittedOffset, 0)
	return p.Error
}

func (c *kafkaGoCopier) fetch(ctx context.Context) error {
	resp, err := c.client.Fetch(ctx, &kafka.FetchRequest{Topic: c.Input, Partition: c.partition, Offset: c.to, MinBytes: 1, MaxBytes: 1 << 20})
	if err != nil {
		return err
	}
	for {
		r, err := resp.Records.ReadRecord()
		if errors.Is(err, io.EOF) {
			return resp.Error
		}
		if err != nil {
			return err
		}
		if r.Offset >= c.to { // the first batch can begin earlier
			fmt.Println("read", c.partition, r.Offset)
			c.to = r.Offset + 1
		}
	}
}

func (c *kafkaGoCopier) addPartition(ctx context.Context) error {
	resp, err := c.client.AddPartitionsToTxn(ctx, &kafka.AddPartitionsToTxnRequest{
		TransactionalID: c.id, ProducerID: c.ProducerID, ProducerEpoch: c.ProducerEpoch,
		Topics: map[string][]kafka.AddPartitionToTxn{c.Output: {{Partition: c.partition}}},
	})
	if err != nil {
		return err
	}
	return resp.Topics[c.Output][0].Error
}

func (c *kafkaGoCopier) produce(ctx context.Context) error {
	batch := c.batch()
	withSize := append(binary.BigEndian.AppendUint32(nil, uint32(len(batch))), batch...)
	resp, err := c.client.RawProduce(ctx, &kafka.RawProduceRequest{
		TransactionalID: c.id, Topic: c.Output, Partition: c.partition, RequiredAcks: kafka.RequireAll,
		RawRecords: protocol.RawRecordSet{Reader: bytes.NewReader(withSize)},
	})
	if err != nil {
		return err
	}
	return resp.Error
}

// batch encodes the copies, because kafka-go's own batches have no producer id.
func (c *kafkaGoCopier) batch() []byte {
	const afterLength, afterCRC = 12, 21 // positions in a batch
	count, now := int32(c.to-c.from), time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		Magic: 2, Attributes: int16(protocol.Transactional), NumRecords: count, LastOffsetDelta: count - 1, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: int64(c.ProducerID), ProducerEpoch: int16(c.ProducerEpoch), FirstSequence: c.sequence,
	}
	for i := range count {
		r := kmsg.Record{OffsetDelta: i, Value: copyOf(int32(c.partition), c.from+int64(i))}
		r.Length = int32(len(r.AppendTo(nil)) - 1) // without the byte of the length 0
		b.Records = r.AppendTo(b.Records)
	}
	draft := b.AppendTo(nil)
	b.Length = int32(len(draft) - afterLength)
	b.CRC = int32(crc32.Checksum(draft[afterCRC:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

func (c *kafkaGoCopier) addOffsets(ctx context.Context) error {
	resp, err := c.client.AddOffsetsToTxn(ctx, &kafka.AddOffsetsToTxnRequest{
		TransactionalID: c.id, ProducerID: c.ProducerID, ProducerEpoch: c.ProducerEpoch, GroupID: c.Name,
	})
	if err != nil {
		return err
	}
	return resp.Error
}

func (c *kafkaGoCopier) commitOffset(ctx context.Context) error {
	resp, err := c.client.TxnOffsetCommit(ctx, &kafka.TxnOffsetCommitRequest{
		TransactionalID: c.id, ProducerID: c.ProducerID, ProducerEpoch: c.ProducerEpoch, GroupID: c.Name, GenerationID: -1,
		Topics: map[string][]kafka.TxnOffsetCommit{c.Input: {{Partition: c.partition, Offset: c.to}}},
	})
	if err != nil {
		return err
	}
	return resp.Topics[c.Input][0].Error
}

func (c *kafkaGoCopier) commit(ctx context.Context) error {
	resp, err := c.client.EndTxn(ctx, &kafka.EndTxnRequest{
		TransactionalID: c.id, ProducerID: c.ProducerID, ProducerEpoch: c.ProducerEpoch, Committed: true,
	})
	if err != nil {
		return err
	}
	return resp.Error
}
