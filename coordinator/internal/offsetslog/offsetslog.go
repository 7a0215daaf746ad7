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
	// An election at the brokers may take this many attempts.
	attempts, backoff = 25, 200 * time.Millisecond
)

// Brokers sends requests with kcoord's account. It chooses their versions.
type Brokers interface {
	// Request sends a request to any broker.
	Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	// RequestAt sends a request to the broker with an id.
	RequestAt(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error)
}

// Batch is a batch with its records. Compaction leaves gaps in their offsets, and batches without records.
type Batch = recordbatch.Scanned

// ErrDenied means that the account lacks a right.
var ErrDenied = errors.New("kcoord's account may not read the topic " + Name + ": give it the right Read")

// Partitions returns the number of partitions. It is 0 if the brokers have not created the topic yet.
func Partitions(ctx context.Context, brokers Brokers) (int, error) {
	topic, err := describe(ctx, brokers)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return 0, nil
	}
	return len(topic.Partitions), explain(err)
}

func describe(ctx context.Context, brokers Brokers) (topic kmsg.MetadataResponseTopic, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(Name)}}
	resp, err := brokers.Request(ctx, req)
	if err != nil {
		return topic, err
	}
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		return t, kerr.ErrorForCode(t.ErrorCode)
	}
	return topic, errMissing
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
	brokers   Brokers
	partition int32
	leader    int32 // -1: not known
	topicID   [16]byte
	next      int64 // -1 before the first fetch
	scanner   recordbatch.Scanner
}

// NewReader returns a reader of a partition. It sends no request yet.
func NewReader(brokers Brokers, partition int32) *Reader {
	return &Reader{brokers: brokers, partition: partition, leader: -1, next: -1}
}

// CatchUp calls visit for each batch that earlier calls have not visited, up to the partition's present end or beyond.
// The batch is valid during the call. After an error, the next call goes on with the batch that has failed.
func (r *Reader) CatchUp(ctx context.Context, visit func(*Batch) error) error {
	// A new leader's high watermark may lag. A fetch would show it, but ListOffsets fails until it is current (KIP-207).
	var end int64
	err := r.retry(ctx, func() (err error) {
		end, err = r.offsetAt(ctx, latest)
		return err
	})
	for err == nil && r.next < end {
		err = r.retry(ctx, func() error { return r.fetch(ctx, visit) })
	}
	if err != nil {
		return explain(fmt.Errorf("partition %d: %w", r.partition, err))
	}
	return nil
}

// retry repeats a request to the leader while the brokers answer with retriable errors, or not at all.
func (r *Reader) retry(ctx context.Context, request func() error) error {
	for attempt := 1; ; attempt++ {
		err := r.findLeader(ctx)
		if err == nil {
			err = request()
		}
		_, isUnanswered := errors.AsType[unanswered](err)
		if err == nil || attempt == attempts || !isUnanswered && !kerr.IsRetriable(err) {
			return err
		}
		r.leader = -1
		select {
		case <-ctx.Done():
			return err
		case <-time.After(backoff):
		}
	}
}

// unanswered is the error of a request that got no response.
type unanswered struct{ error }

func (e unanswered) Unwrap() error { return e.error }

func (r *Reader) findLeader(ctx context.Context) error {
	if r.leader >= 0 {
		return nil
	}
	topic, err := describe(ctx, r.brokers)
	if err != nil {
		return err
	}
	for _, p := range topic.Partitions {
		if p.Partition == r.partition && p.Leader >= 0 {
			r.leader, r.topicID = p.Leader, topic.TopicID
			return nil
		}
	}
	return kerr.LeaderNotAvailable
}

// The special timestamps of ListOffsets.
const latest, earliest = -1, -2

func (r *Reader) offsetAt(ctx context.Context, timestamp int64) (int64, error) {
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = r.partition, timestamp
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := r.brokers.RequestAt(ctx, r.leader, req)
	if err != nil {
		return 0, unanswered{err}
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
	req.Topics = []kmsg.FetchRequestTopic{{Topic: Name, TopicID: r.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := r.brokers.RequestAt(ctx, r.leader, req)
	if err != nil {
		return unanswered{err}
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
