package topiclog

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/wait"
)

// Reader reads one partition from its beginning. It is not safe for concurrent use.
type Reader struct {
	topic     Topic
	partition int32
	next      int64 // -1 before the first fetch
	end       int64
	epoch     int32 // of the leader that has sent the latest response; -1: unknown
}

// Reader returns a reader of a partition. It sends no request yet.
func (t Topic) Reader(partition int32) *Reader {
	return &Reader{topic: t, partition: partition, next: -1, epoch: -1}
}

// Next returns the offset after the last consumed batch.
func (r *Reader) Next() int64 { return r.next }

// End returns the offset up to which the current call of CatchUp reads.
func (r *Reader) End() int64 { return r.end }

// LeaderEpoch returns the epoch of the leader that has sent the latest response, or -1.
func (r *Reader) LeaderEpoch() int32 { return r.epoch }

// CatchUp passes the batches that earlier calls have not consumed, up to the partition's present end or beyond. The bytes
// are valid during the call. After an error, the next call goes on with the batch that has failed.
func (r *Reader) CatchUp(ctx context.Context, consume Consume) error {
	// A new leader's high watermark may lag. A fetch would show it, but ListOffsets fails until it is current (KIP-207).
	err := retry(ctx, func() (err error) {
		r.end, err = r.offsetAt(ctx, latest)
		return err
	})
	if err == nil && r.end < r.next {
		err = errTruncated(r.end)
	}
	for err == nil && r.next < r.end {
		err = retry(ctx, func() error { return r.fetch(ctx, consume) })
	}
	if err != nil {
		return explain(r.topic.name, fmt.Errorf("partition %d: %w", r.partition, err))
	}
	return nil
}

// retry repeats a request while a new leader cannot answer it yet. Brokers.Leader retries all other errors.
func retry(ctx context.Context, request func() error) error {
	for attempt := 1; ; attempt++ {
		err := request()
		if attempt == attempts || !errors.Is(err, kerr.OffsetNotAvailable) {
			return err
		}
		if wait.Sleep(ctx, backoff) != nil {
			return err
		}
	}
}

// ask sends a request to the leader. It fails unless that leader's log continues the one that was read.
func (r *Reader) ask(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := r.topic.brokers.Leader(ctx, r.topic.name, r.partition, req)
	if err != nil {
		return nil, err
	}
	epoch := *cluster.CurrentLeaderEpoch(req)
	switch {
	case epoch < r.epoch:
		return nil, fmt.Errorf("a deposed leader has answered, with epoch %d after %d: try again", epoch, r.epoch)
	case epoch > r.epoch && r.epoch >= 0 && r.next > 0:
		if err := r.checkTruncation(ctx); err != nil {
			return nil, err
		}
	}
	r.epoch = epoch
	return resp, nil
}

// checkTruncation asks a new leader how much it has of the former leader's log (KIP-320).
func (r *Reader) checkTruncation(ctx context.Context) error {
	req, p := kmsg.NewPtrOffsetForLeaderEpochRequest(), kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	req.ReplicaID, p.Partition, p.LeaderEpoch = -1, r.partition, r.epoch
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: r.topic.name, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{p}}}
	resp, err := r.topic.brokers.Leader(ctx, r.topic.name, r.partition, req)
	if err != nil {
		return err
	}
	topics := resp.(*kmsg.OffsetForLeaderEpochResponse).Topics
	if len(topics) == 0 || len(topics[0].Partitions) == 0 {
		return errMissing
	}
	end := topics[0].Partitions[0]
	if end.ErrorCode == 0 && end.EndOffset < r.next {
		return errTruncated(max(end.EndOffset, 0))
	}
	return kerr.ErrorForCode(end.ErrorCode)
}

func errTruncated(at int64) error {
	return fmt.Errorf("the log was truncated to offset %d while it was read: try again", at)
}

// The special timestamps of ListOffsets.
const latest, earliest = -1, -2

func (r *Reader) offsetAt(ctx context.Context, timestamp int64) (int64, error) {
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = r.partition, timestamp
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.topic.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := r.ask(ctx, req)
	if err != nil {
		return 0, err
	}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			return p.Offset, kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return 0, errMissing
}

// fetch consumes the batches of one response.
func (r *Reader) fetch(ctx context.Context, consume Consume) error {
	if r.next < 0 {
		return r.skipToStart(ctx)
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.partition, r.next, fetchBytes
	resp, err := r.ask(ctx, r.topic.fetchRequest(p))
	if err != nil {
		return err
	}
	fetched := resp.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(fetched.ErrorCode); err != nil {
		return err
	}
	for _, t := range fetched.Topics {
		for _, p := range t.Partitions {
			return r.handle(ctx, &p, consume)
		}
	}
	return errMissing
}

func (t Topic) fetchRequest(partitions ...kmsg.FetchRequestTopicPartition) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.SessionEpoch = fetchBytes, -1
	if t.id == [16]byte{} {
		req.Version = LastFetchByName // for kcoord's sender, this is the highest version to use
	}
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.name, TopicID: t.id, Partitions: partitions}}
	return req
}

func (r *Reader) handle(ctx context.Context, p *kmsg.FetchResponseTopicPartition, consume Consume) (err error) {
	switch err := kerr.ErrorForCode(p.ErrorCode); {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return r.skipToStart(ctx)
	case err != nil:
		return err
	}
	from := r.next
	r.next, err = consume(p.RecordBatches, from)
	if err == nil && r.next == from {
		return kerr.OffsetNotAvailable // a new leader, or a quota
	}
	return err
}

// skipToStart moves to the first offset, which grows when compaction has emptied the oldest segments.
func (r *Reader) skipToStart(ctx context.Context) error {
	start, err := r.offsetAt(ctx, earliest)
	switch {
	case err != nil:
		return err
	case start <= r.next:
		return fmt.Errorf("the broker has lost the records before offset %d", r.next)
	}
	r.next = start
	return nil
}
