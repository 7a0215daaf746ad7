package topiclog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/wait"
)

// attempts and backoff control how a Reader waits for a new leader's high watermark: it makes up to attempts requests, with a
// pause of backoff between them.
const attempts, backoff = 50, 100 * time.Millisecond

// Consume handles the bytes that were fetched from the given offset. The bytes may begin with batches before that offset, and may
// end in the middle of a batch. Consume returns the offset after the last batch that it has handled, even if it also returns an
// error.
type Consume func(batches []byte, from int64) (next int64, err error)

// Reader reads one partition from its beginning. After an election it continues at the new leader, but fails if that leader lacks
// records that were already consumed. A Reader is not safe for concurrent use.
type Reader struct {
	topic     Topic
	partition int32
	pacer     *pacer
	consumed  Position
	next      int64 // the next offset to fetch; above consumed.Offset if the log starts after it
	end       int64
	epoch     int32 // the epoch of the leader that sent the latest response; -1: unknown
}

// Reader returns a reader of a partition. It sends no request yet.
func (t Topic) Reader(partition int32) *Reader {
	return &Reader{topic: t, partition: partition, pacer: newPacer(), epoch: -1}
}

// Next returns the offset of the next fetch.
func (r *Reader) Next() int64 { return r.next }

// End returns the offset up to which the current call of CatchUp reads.
func (r *Reader) End() int64 { return r.end }

// LeaderEpoch returns the epoch of the leader that has sent the latest response, or -1.
func (r *Reader) LeaderEpoch() int32 { return r.epoch }

// CatchUp passes to consume the batches that earlier calls have not consumed. It reads at least up to the partition's current
// end. The bytes are valid only during consume. After an error, the next call continues with the batch that has failed.
func (r *Reader) CatchUp(ctx context.Context, consume Consume) error {
	err := retry(ctx, func() error { return r.findEnd(ctx) })
	for err == nil && r.next < r.end {
		err = retry(ctx, func() error { return r.advance(ctx, consume) })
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

func (r *Reader) part() *Part {
	return &Part{Partition: r.partition, From: r.next, Verify: r.consumed, leaderEpoch: -1}
}

// findEnd asks for the high watermark. A new leader's high watermark may lag. A fetch would return the stale value, but ListOffsets
// fails until it is current (KIP-207).
func (r *Reader) findEnd(ctx context.Context) error {
	p := r.part()
	r.end = r.topic.listOffsets(ctx, r.askVerified, []*Part{p}, latest)[p]
	if p.Err == nil && r.end < r.next {
		return errTruncated(r.end)
	}
	return p.Err
}

// advance consumes the batches of one response.
func (r *Reader) advance(ctx context.Context, consume Consume) (err error) {
	p := r.part()
	r.topic.read(ctx, r.askVerified, r.pacer, []*Part{p})
	switch {
	case p.Err != nil:
		return p.Err
	case p.IsTruncated:
		return errTruncated(p.End)
	}
	from := max(p.From, p.Start)
	r.next, err = consume(p.Batches, from)
	if r.next > from {
		r.consumed = Position{r.next, epochBefore(p.Batches, r.next)}
	}
	if err == nil && r.next == p.From {
		return kerr.OffsetNotAvailable // the high watermark of a new leader lags
	}
	return err
}

// ask sends a request to the partition's leader. Brokers.Leader finds that leader by asking several brokers.
func (r *Reader) ask(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r.topic.brokers.Leader(ctx, r.topic.name, r.partition, req)
}

// askVerified is like ask, but fails if the leader lacks any of the records that the Reader has already consumed.
func (r *Reader) askVerified(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := r.ask(ctx, req)
	if err != nil {
		return nil, err
	}
	epoch := *cluster.CurrentLeaderEpoch(req)
	if epoch < r.epoch {
		return nil, fmt.Errorf("a deposed leader has answered, with epoch %d after %d: try again", epoch, r.epoch)
	}
	if epoch > r.epoch && r.epoch >= 0 && r.consumed.Offset > 0 {
		p := r.part()
		r.topic.verify(ctx, r.ask, []*Part{p})
		switch {
		case p.Err != nil:
			return nil, p.Err
		case p.IsTruncated:
			return nil, errTruncated(p.End)
		case p.End < 0:
			return nil, errors.New("the new leader cannot tell whether it has the records that were read: try again")
		}
	}
	r.epoch = epoch
	return resp, nil
}

func errTruncated(at int64) error {
	return fmt.Errorf("the log was truncated to offset %d or earlier while it was read: try again", at)
}

// epochBefore returns the leader epoch of the last batch before an offset. It returns -1 for the formats without epochs.
func epochBefore(batches []byte, offset int64) int32 {
	const atLength, atEpoch, atMagic = 8, 12, 16
	epoch := int32(-1)
	for len(batches) > atMagic && int64(binary.BigEndian.Uint64(batches)) < offset {
		epoch = -1
		if batches[atMagic] == 2 {
			epoch = int32(binary.BigEndian.Uint32(batches[atEpoch:]))
		}
		size := atEpoch + int64(binary.BigEndian.Uint32(batches[atLength:]))
		batches = batches[min(size, int64(len(batches))):]
	}
	return epoch
}
