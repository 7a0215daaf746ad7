package lags

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
)

// LogTimes asks the brokers for the timestamps of records. It implements timeline.Brokers.
type LogTimes struct {
	Client   *kgo.Client
	Metadata func(context.Context, *kmsg.MetadataRequest) (*kmsg.MetadataResponse, error)
}

// Search sends ListOffsets requests, so it needs DESCRIBE permission on the topics.
func (b LogTimes) Search(ctx context.Context, times map[timeline.Partition]int64) map[timeline.Partition]timeline.Record {
	req := kmsg.NewPtrListOffsetsRequest()
	for topic, numbers := range byTopic(times) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, n := range numbers {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = n, times[timeline.Partition{Topic: topic, Number: n}]
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	found := make(map[timeline.Partition]timeline.Record, len(times))
	for _, shard := range b.Client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					found[timeline.Partition{Topic: t.Topic, Number: p.Partition}] = timeline.Record{Offset: p.Offset, Timestamp: p.Timestamp}
				}
			}
		}
	}
	return found
}

func byTopic[V any](partitions map[timeline.Partition]V) map[string][]int32 {
	numbers := map[string][]int32{}
	for p := range partitions {
		numbers[p.Topic] = append(numbers[p.Topic], p.Number)
	}
	return numbers
}
