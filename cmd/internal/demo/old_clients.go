package demo

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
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
		b, err := p.client.produce(ctx, old, values[i])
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

// produce writes values to the topic, in one wrapper.
func (c *client) produce(ctx context.Context, as oldClient, values []string) (batch, error) {
	set, err := wrap(values, as.format)
	if err != nil {
		return batch{}, err
	}
	req := &kmsg.ProduceRequest{
		Version: as.version, Acks: -1, TimeoutMillis: timeoutMillis,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: set}}}},
	}
	resp, err := ask(ctx, c, req, func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	if err != nil {
		return batch{}, err
	}
	return batch{resp.Topics[0].Partitions[0].BaseOffset, values}, nil
}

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
