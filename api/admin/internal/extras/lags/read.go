package lags

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

const (
	readCommitted = 1
	// maxRecords limits the records that are read from one partition. maxPlain limits the decompressed bytes of one batch.
	maxRecords, maxPlain = 10_000, 16 << 20
)

// spans says which part of each partition to read. chunks holds the records that were read from each partition.
type (
	spans  = map[timeline.Partition]timeline.Span
	chunks = map[timeline.Partition]timeline.Chunk
)

// Read sends Fetch requests, so it needs READ permission on the topics. It keeps only the offsets and timestamps of the records.
func (b LogTimes) Read(ctx context.Context, wanted map[timeline.Partition]timeline.Span) (found map[timeline.Partition]timeline.Chunk) {
	_ = panics.Catch(func() { found = b.read(ctx, wanted) }) // after a panic, found is empty, which tells the caller that all reads failed
	return found
}

func (b LogTimes) read(ctx context.Context, wanted spans) chunks {
	req := kmsg.NewPtrMetadataRequest()
	for topic := range byTopic(wanted) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	metadata, err := b.Metadata(ctx, req)
	if err != nil {
		return nil
	}
	requests, names := fetches(metadata, wanted)
	var (
		found   = chunks{}
		scanner = recordbatch.Scanner{Streaming: true}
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
				for _, p := range t.Partitions {
					key := timeline.Partition{Topic: cmp.Or(t.Topic, names[t.TopicID]), Number: p.Partition}
					if span, ok := wanted[key]; ok && p.ErrorCode == 0 {
						found[key] = chunkOf(&scanner, &p, span.Offset)
					} else if p.ErrorCode == kerr.TopicAuthorizationFailed.Code {
						found[key] = timeline.Chunk{IsDenied: true}
					}
				}
			}
		}
		wg.Go(func() { _ = panics.Catch(fetch) }) // after a panic, some partitions are missing from found, which tells the caller that their read failed
	}
	wg.Wait()
	return found
}

// fetches returns a request for each leader, and the names of the topics.
func fetches(metadata *kmsg.MetadataResponse, wanted spans) (map[int32]*kmsg.FetchRequest, map[[16]byte]string) {
	requests, names := map[int32]*kmsg.FetchRequest{}, map[[16]byte]string{}
	for _, t := range metadata.Topics {
		if t.Topic == nil {
			continue
		}
		names[t.TopicID] = *t.Topic
		for _, p := range t.Partitions {
			span, ok := wanted[timeline.Partition{Topic: *t.Topic, Number: p.Partition}]
			if !ok || p.Leader < 0 {
				continue
			}
			req := requests[p.Leader]
			if req == nil {
				req = kmsg.NewPtrFetchRequest()
				req.IsolationLevel, requests[p.Leader] = readCommitted, req
			}
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != *t.Topic {
				req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: *t.Topic, TopicID: t.TopicID})
			}
			part, last := kmsg.NewFetchRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
			part.Partition, part.FetchOffset, part.PartitionMaxBytes = p.Partition, span.Offset, span.MaxBytes
			last.Partitions = append(last.Partitions, part)
		}
	}
	return requests, names
}

// chunkOf returns the records that a read_committed consumer would get, starting at the given offset. It stops at a batch that is
// truncated or unreadable.
func chunkOf(scanner *recordbatch.Scanner, p *kmsg.FetchResponseTopicPartition, from int64) timeline.Chunk {
	c := timeline.Chunk{Next: from, Stable: p.LastStableOffset, Size: len(p.RecordBatches)}
	aborted, isAborting := p.AbortedTransactions, map[int64]bool{} // by producer id
	slices.SortFunc(aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	add := func(b *recordbatch.Scanned) error {
		for r := range b.All {
			if len(c.Records) == maxRecords {
				return nil
			} else if r.Offset >= c.Next {
				c.Records, c.Next = append(c.Records, timeline.Record{Offset: r.Offset, Timestamp: r.Timestamp}), r.Offset+1
			}
		}
		c.Next = max(c.Next, b.Next)
		return nil
	}
	for data := p.RecordBatches; len(c.Records) < maxRecords; {
		_, size, ok := recordbatch.Peek(data)
		if !ok || size > int64(len(data)) {
			break
		}
		h, _ := recordbatch.ReadHeader(data) // a batch in an old format gets a zero header, which is right: it has no transaction
		for ; !h.Plain() && len(aborted) > 0 && aborted[0].FirstOffset < h.NextOffset(); aborted = aborted[1:] {
			isAborting[aborted[0].ProducerID] = true
		}
		isMarker := h.Attributes&recordbatch.Control != 0
		if isMarker {
			delete(isAborting, h.ProducerID)
		}
		isAborted := !h.Plain() && isAborting[h.ProducerID]
		if isMarker || isAborted {
			c.Next = max(c.Next, h.NextOffset())
		} else if scanner.Scan(data[:size], maxPlain, add) != nil {
			break
		}
		data = data[size:]
	}
	return c
}
