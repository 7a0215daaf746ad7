// Package offsetslog reads the brokers' topic __consumer_offsets with kcoord's account.
//
// A [Reader] holds one fetch in memory, whatever the size of its partition. It reads up to the high watermark, so it
// sees every commit that the broker has acknowledged. It also returns the records of open and aborted transactions,
// with their markers: the caller decides what they mean, as Kafka's coordinator does.
package offsetslog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
)

// Name is the name of the topic.
const Name = "__consumer_offsets"

const (
	fetchBytes = 4 << 20  // the broker exceeds it only for a single batch
	maxPlain   = 64 << 20 // of a decompressed batch
	attempts   = 50
	backoff    = 100 * time.Millisecond
)

// Brokers is the part of *cluster.Client that this package uses.
type Brokers interface {
	Topic(ctx context.Context, name string) (t kmsg.MetadataResponseTopic, live []int32, err error)
	Leader(ctx context.Context, topic string, partition int32, req kmsg.Request) (kmsg.Response, error)
}

// Batch is a batch with its records. Compaction leaves gaps in their offsets, and batches without records.
type Batch = recordbatch.Scanned

// ErrDenied means that the account lacks a right.
var ErrDenied = errors.New("kcoord's account may not read the topic " + Name + ": give it the right Read")

// Topic is the topic at the brokers.
type Topic struct {
	Partitions int // 0 if the brokers have not created the topic yet

	brokers Brokers
	id      [16]byte
}

// Open asks the brokers for the topic.
func Open(ctx context.Context, brokers Brokers) (Topic, error) {
	t, _, err := brokers.Topic(ctx, Name)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return Topic{}, nil
	}
	return Topic{len(t.Partitions), brokers, t.TopicID}, explain(err)
}

var errMissing = errors.New("the broker's response does not contain it")

func explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return ErrDenied
	}
	return fmt.Errorf("reading %s: %w", Name, err)
}

// Reader reads one partition from its beginning. It is not safe for concurrent use.
type Reader struct {
	topic     Topic
	partition int32
	next      int64 // -1 before the first fetch
	scanner   recordbatch.Scanner
}

// Reader returns a reader of a partition. It sends no request yet.
func (t Topic) Reader(partition int32) *Reader {
	return &Reader{topic: t, partition: partition, next: -1}
}

// Next returns the offset after the last visited batch.
func (r *Reader) Next() int64 { return r.next }

// CatchUp calls visit for each batch that earlier calls have not visited, up to the partition's present end or beyond.
// The batch is valid during the call. After an error, the next call goes on with the batch that has failed.
func (r *Reader) CatchUp(ctx context.Context, visit func(*Batch) error) error {
	// A new leader's high watermark may lag. A fetch would show it, but ListOffsets fails until it is current (KIP-207).
	var end int64
	err := retry(ctx, func() (err error) {
		end, err = r.offsetAt(ctx, latest)
		return err
	})
	for err == nil && r.next < end {
		err = retry(ctx, func() error { return r.fetch(ctx, visit) })
	}
	if err != nil {
		return explain(fmt.Errorf("partition %d: %w", r.partition, err))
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
		select {
		case <-ctx.Done():
			return err
		case <-time.After(backoff):
		}
	}
}

// The special timestamps of ListOffsets.
const latest, earliest = -1, -2

func (r *Reader) offsetAt(ctx context.Context, timestamp int64) (int64, error) {
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = r.partition, timestamp
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := r.topic.brokers.Leader(ctx, Name, r.partition, req)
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

// fetch visits the batches of one response.
func (r *Reader) fetch(ctx context.Context, visit func(*Batch) error) error {
	if r.next < 0 {
		return r.skipToStart(ctx)
	}
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.partition, r.next, fetchBytes
	req.MaxBytes, req.SessionEpoch = fetchBytes, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: Name, TopicID: r.topic.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := r.topic.brokers.Leader(ctx, Name, r.partition, req)
	if err != nil {
		return err
	}
	fetched := resp.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(fetched.ErrorCode); err != nil {
		return err
	}
	for _, t := range fetched.Topics {
		for _, p := range t.Partitions {
			return r.scan(ctx, &p, visit)
		}
	}
	return errMissing
}

func (r *Reader) scan(ctx context.Context, p *kmsg.FetchResponseTopicPartition, visit func(*Batch) error) error {
	switch err := kerr.ErrorForCode(p.ErrorCode); {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return r.skipToStart(ctx)
	case err != nil:
		return err
	}
	from := r.next
	err := r.scanner.Scan(p.RecordBatches, maxPlain, func(b *Batch) error {
		if b.Next <= r.next {
			return nil
		}
		if err := visit(b); err != nil {
			return err
		}
		r.next = b.Next
		return nil
	})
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
