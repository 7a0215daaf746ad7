package demo

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// oldClient describes the clients of an old Kafka release.
type oldClient struct {
	format  int8
	version int16 // of Produce and Fetch
}

var (
	kafka08  = oldClient{format: 0, version: 0}
	kafka010 = oldClient{format: 1, version: 2}
)

type oldClientsPart struct {
	dev
	written []batch
}

// batch is the content of one wrapper message.
type batch struct {
	first  int64
	values []string
}

func (b batch) last() int64 { return b.first + int64(len(b.values)) - 1 }

func oldClientsSteps(d *demo) []step {
	p := &oldClientsPart{dev: newDev(d)}
	return []step{
		{"Write like Kafka 0.8 and 0.10: three messages in one gzip wrapper each", p.write},
		{"Read both with Fetch v0. In format 0, the inner offsets are absolute", func(ctx context.Context) error { return p.read(ctx, kafka08) }},
		{"Read both with Fetch v2. In format 1, the inner offsets are relative", func(ctx context.Context) error { return p.read(ctx, kafka010) }},
	}
}

func (p *oldClientsPart) write(ctx context.Context) error {
	if err := p.create(ctx); err != nil {
		return err
	}
	values := [][]string{{"a", "b", "c"}, {"d", "e", "f"}}
	for i, old := range []oldClient{kafka08, kafka010} {
		b, err := old.produce(ctx, p.server.Kafka, values[i])
		if err != nil {
			return err
		}
		p.written = append(p.written, b)
		p.detail("Produce v%d, format %d: %v got the offsets %d to %d.", old.version, old.format, b.values, b.first, b.last())
	}
	return nil
}

func (p *oldClientsPart) read(ctx context.Context, old oldClient) error {
	for _, b := range p.written {
		wrapper, err := p.client.fetch(ctx, old, b.first)
		if err != nil {
			return err
		}
		offsets, values, err := unwrap(wrapper, old.format)
		if err != nil {
			return err
		}
		want := []int64{0, 1, 2}
		if old.format == 0 {
			want = []int64{b.first, b.first + 1, b.first + 2}
		}
		const text = "wrapper at offset %d holds %v with the inner offsets %v"
		if wrapper.offset != b.last() || !slices.Equal(values, b.values) || !slices.Equal(offsets, want) {
			return fmt.Errorf("the "+text+"; expected %d, %v and %v", wrapper.offset, values, offsets, b.last(), b.values, want)
		}
		p.detail("The "+text+".", wrapper.offset, values, offsets)
	}
	return nil
}

// produce writes values to the topic as one compressed wrapper message. It limits the version of Produce, which makes franz-go
// use an old message format.
func (old oldClient) produce(ctx context.Context, address string, values []string) (batch, error) {
	versions := kversion.V0_10_0()
	versions.SetMaxKeyVersion(int16(kmsg.Produce), old.version)
	batched := make(batchedRecords, len(values))
	writer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.MaxVersions(versions), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.GzipCompression()), kgo.ManualFlushing(), kgo.WithHooks(batched))
	if err != nil {
		return batch{}, err
	}
	defer writer.Close()
	key := make([]byte, 200) // franz-go compresses only if that saves space
	results := make(chan kgo.ProduceResult, len(values))
	for _, value := range values {
		writer.Produce(ctx, &kgo.Record{Topic: topic, Key: key, Value: []byte(value)}, func(r *kgo.Record, err error) {
			results <- kgo.ProduceResult{Record: r, Err: err}
		})
		select {
		case <-batched:
		case <-ctx.Done():
			return batch{}, fmt.Errorf("the producer does not find the topic %s", topic)
		}
	}
	if err := writer.Flush(ctx); err != nil {
		return batch{}, err
	}
	first := <-results // the records of a batch succeed or fail together
	return batch{first.Record.Offset, values}, first.Err
}

// batchedRecords gets a signal for each record that franz-go has put into a batch. A flush must wait for all signals, or it
// could split the batch.
type batchedRecords chan struct{}

func (b batchedRecords) OnProduceRecordPartitioned(*kgo.Record, int32) { b <- struct{}{} }

// fetch returns the message that contains an offset.
func (c *client) fetch(ctx context.Context, as oldClient, offset int64) (message, error) {
	partitions := []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 1 << 20}}
	req := &kmsg.FetchRequest{
		Version: as.version, ReplicaID: -1, MinBytes: 1, MaxWaitMillis: timeoutMillis,
		Topics: []kmsg.FetchRequestTopic{{Topic: topic, Partitions: partitions}},
	}
	resp, err := ask(ctx, c, req, func(r *kmsg.FetchResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	if err != nil {
		return message{}, err
	}
	m, _, err := decodeMessage(resp.Topics[0].Partitions[0].RecordBatches, as.format)
	return m, err
}
