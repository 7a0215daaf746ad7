package embedded

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
)

// readTimeout limits how long the broker reads its own log for one response.
const readTimeout = 5 * time.Second

// describeProducers answers DescribeProducers requests with the transactions that are open according to the partitions'
// logs. kfake itself would report all transactions as open, because it does not learn how they end.
func (b *Broker) describeProducers() {
	b.cluster.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (resp kmsg.Response, err error, handled bool) {
		b.cluster.KeepControl()
		b.cluster.SleepControl(func() { resp, err = b.openTransactions(req.(*kmsg.DescribeProducersRequest)) })
		return resp, err, true
	})
}

func (b *Broker) openTransactions(req *kmsg.DescribeProducersRequest) (*kmsg.DescribeProducersResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers("embedded:9092"), kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) { return b.Dial(ctx) }))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	for _, t := range req.Topics {
		out := kmsg.NewDescribeProducersResponseTopic()
		out.Topic = t.Topic
		topic := kmsg.FetchRequestTopic{Topic: t.Topic}
		if info := b.cluster.TopicInfo(t.Topic); info != nil {
			topic.TopicID = info.TopicID
		}
		for _, n := range t.Partitions {
			p := kmsg.NewDescribeProducersResponseTopicPartition()
			p.Partition = n
			if info := b.cluster.PartitionInfo(t.Topic, n); info == nil {
				p.ErrorCode = kerr.UnknownTopicOrPartition.Code
			} else if p.ActiveProducers, err = activeProducers(ctx, client, topic, info); err != nil {
				return nil, fmt.Errorf("embedded: read %s-%d: %w", t.Topic, n, err)
			}
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp, nil
}

// activeProducers returns the producers with an open transaction, sorted by id. It reads the log from the last stable
// offset, because no open transaction begins before it.
func activeProducers(ctx context.Context, client *kgo.Client, topic kmsg.FetchRequestTopic, info *kfake.PartitionInfo) ([]kmsg.DescribeProducersResponseTopicPartitionActiveProducer, error) {
	p := &partition{open: map[int64]int64{}, windows: map[int64]*seqWindow{}, end: info.LastStableOffset}
	last := map[int64]recordbatch.Header{}
	for p.end < info.HighWatermark {
		batches, err := fetch(ctx, client, topic, info.Partition, p.end)
		if err != nil {
			return nil, err
		}
		for i := range batches {
			p.add(&batches[i], 0)
			last[batches[i].ProducerID] = batches[i].Header
		}
	}
	var active []kmsg.DescribeProducersResponseTopicPartitionActiveProducer
	for id, from := range p.open {
		a, b := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer(), last[id]
		a.ProducerID, a.ProducerEpoch, a.CurrentTxnStartOffset = id, int32(b.ProducerEpoch), from
		a.LastSequence, a.LastTimestamp, a.CoordinatorEpoch = b.BaseSequence+b.Count-1, b.BaseTimestamp, 0
		active = append(active, a)
	}
	slices.SortFunc(active, func(a, b kmsg.DescribeProducersResponseTopicPartitionActiveProducer) int {
		return int(a.ProducerID - b.ProducerID)
	})
	return active, nil
}

// fetch reads some batches from an offset on.
func fetch(ctx context.Context, client *kgo.Client, topic kmsg.FetchRequestTopic, n int32, from int64) ([]recordbatch.Batch, error) {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MinBytes, req.MaxBytes, req.SessionEpoch = -1, 1, 16<<20, -1
	rp := kmsg.NewFetchRequestTopicPartition()
	rp.Partition, rp.FetchOffset, rp.PartitionMaxBytes = n, from, req.MaxBytes
	topic.Partitions = []kmsg.FetchRequestTopicPartition{rp}
	req.Topics = []kmsg.FetchRequestTopic{topic}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, fmt.Errorf("the response has %d topics instead of one: %w", len(resp.Topics), kerr.ErrorForCode(resp.ErrorCode))
	}
	got := resp.Topics[0].Partitions[0]
	var all []recordbatch.Batch
	for raw := got.RecordBatches; ; {
		b, err := recordbatch.Parse(raw, from)
		if err != nil { // the last batch may be incomplete
			break
		}
		all, raw = append(all, b), raw[len(b.Bytes()):]
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("no records at offset %d: %w", from, kerr.ErrorForCode(got.ErrorCode))
	}
	return all, nil
}
