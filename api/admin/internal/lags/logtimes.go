package lags

import (
	"context"
	"encoding/binary"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/lag/timeline"
	"github.com/kcoord/kcoord/internal/panics"
)

// LogTimes asks the brokers for the timestamps of records and for transaction markers. It implements timeline.Brokers.
type LogTimes struct {
	Client   *kgo.Client
	Metadata func(context.Context, *kmsg.MetadataRequest) (*kmsg.MetadataResponse, error)
}

type offsets = map[timeline.Partition]int64

// Search sends ListOffsets, which needs the right Describe on the topics.
func (b LogTimes) Search(ctx context.Context, times map[timeline.Partition]int64) (found map[timeline.Partition]timeline.Record) {
	_ = panics.Catch(func() { found = b.search(ctx, times) }) // missing partitions count as failed
	return found
}

func (b LogTimes) search(ctx context.Context, times map[timeline.Partition]int64) map[timeline.Partition]timeline.Record {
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

func byTopic(partitions offsets) map[string][]int32 {
	numbers := map[string][]int32{}
	for p := range partitions {
		numbers[p.Topic] = append(numbers[p.Topic], p.Number)
	}
	return numbers
}

// markerSize is the size of a batch with a transaction marker.
const markerSize = 78

// SkipMarkers sends Fetch, and looks only at the headers of batches. Without the right Read on a topic, it skips nothing.
func (b LogTimes) SkipMarkers(ctx context.Context, from map[timeline.Partition]int64) (skipped map[timeline.Partition]int64) {
	_ = panics.Catch(func() { skipped = b.skipMarkers(ctx, from) }) // missing partitions count as failed
	return skipped
}

func (b LogTimes) skipMarkers(ctx context.Context, from map[timeline.Partition]int64) map[timeline.Partition]int64 {
	req := kmsg.NewPtrMetadataRequest()
	for topic := range byTopic(from) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	metadata, err := b.Metadata(ctx, req)
	if err != nil {
		return nil
	}
	requests, names := fetches(metadata, from)
	var (
		skipped = offsets{}
		mu      sync.Mutex
		wg      sync.WaitGroup
	)
	for leader, req := range requests {
		fetch := func() {
			resp, err := req.RequestWith(ctx, b.Client.Broker(int(leader)))
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, t := range resp.Topics {
				if t.Topic == "" {
					t.Topic = names[t.TopicID]
				}
				for _, p := range t.Partitions {
					key := timeline.Partition{Topic: t.Topic, Number: p.Partition}
					if offset, ok := from[key]; ok && (p.ErrorCode == 0 || p.ErrorCode == kerr.TopicAuthorizationFailed.Code) {
						skipped[key] = afterMarkers(p.RecordBatches, offset)
					}
				}
			}
		}
		wg.Go(func() { _ = panics.Catch(fetch) }) // missing partitions count as failed
	}
	wg.Wait()
	return skipped
}

// fetches returns a request for each leader, and the names of the topics.
func fetches(metadata *kmsg.MetadataResponse, from offsets) (map[int32]*kmsg.FetchRequest, map[[16]byte]string) {
	requests, names := map[int32]*kmsg.FetchRequest{}, map[[16]byte]string{}
	for _, t := range metadata.Topics {
		if t.Topic == nil {
			continue
		}
		names[t.TopicID] = *t.Topic
		for _, p := range t.Partitions {
			offset, ok := from[timeline.Partition{Topic: *t.Topic, Number: p.Partition}]
			if !ok || p.Leader < 0 {
				continue
			}
			req := requests[p.Leader]
			if req == nil {
				req = kmsg.NewPtrFetchRequest()
				requests[p.Leader] = req
			}
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != *t.Topic {
				req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: *t.Topic, TopicID: t.TopicID})
			}
			wanted, last := kmsg.NewFetchRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
			wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = p.Partition, offset, timeline.MaxMarkers*markerSize
			last.Partitions = append(last.Partitions, wanted)
		}
	}
	return requests, names
}

// afterMarkers returns the offset after the markers with which some batches begin. The last batch may be cut off.
func afterMarkers(batches []byte, offset int64) int64 {
	const sizeAt, headerFrom, magicAt, attributesAt, isControl = 8, 12, 16, 21, 0x20
	for len(batches) >= attributesAt+2 && batches[magicAt] == 2 {
		offset = max(offset, int64(binary.BigEndian.Uint64(batches))) // compaction leaves gaps
		if binary.BigEndian.Uint16(batches[attributesAt:])&isControl == 0 {
			break
		}
		offset++
		size := headerFrom + int64(binary.BigEndian.Uint32(batches[sizeAt:]))
		batches = batches[min(size, int64(len(batches))):]
	}
	return offset
}
