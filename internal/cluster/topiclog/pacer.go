package topiclog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// These are the limits for the size of a fetch. The broker returns more than the requested size only if a single batch is
	// larger.
	minFetchBytes, maxFetchBytes = 16 << 10, 4 << 20
	// minPause keeps a short throttle time from causing a busy loop.
	minPause = 100 * time.Millisecond
	// maxThrottled limits the wait for one response, because a batch may be too large to ever pass the quota.
	maxThrottled = 2 * time.Minute
)

// ErrThrottled means that a read has ended while it waited for a quota.
var ErrThrottled = errors.New("a quota of the broker throttles kcoord: raise consumer_byte_rate for its account")

// pacer fits the times and sizes of fetches to the broker's quota.
//
// Kafka counts a client's bytes over about ten seconds. If a response would exceed the quota, Kafka sends only a throttle time,
// without topics. A large fetch may exceed the quota each time, so the pacer not only waits, but also reduces the fetch size.
type pacer struct {
	fetchBytes int32
	resumeAt   time.Time
	throttled  time.Duration // the sum of the pauses since the latest response with topics
}

func newPacer() *pacer { return &pacer{fetchBytes: maxFetchBytes} }

// fetch sends a Fetch request. It repeats the request as long as the broker answers with a throttle time instead of records.
func (p *pacer) fetch(ctx context.Context, leader kmsg.Requestor, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	for {
		if pause := time.Until(p.resumeAt); pause > 0 && wait.Sleep(ctx, pause) != nil {
			return nil, fmt.Errorf("%w (%w)", ErrThrottled, ctx.Err())
		}
		if p.throttled >= maxThrottled {
			p.throttled = 0
			return nil, ErrThrottled
		}
		req.MaxBytes = p.fetchBytes
		resp, err := req.RequestWith(ctx, leader)
		if err != nil {
			return nil, err
		}
		pause := min(time.Duration(resp.ThrottleMillis)*time.Millisecond, maxThrottled)
		if pause <= 0 || len(resp.Topics) > 0 || resp.ErrorCode != 0 {
			p.fetchBytes = min(2*p.fetchBytes, maxFetchBytes)
			p.resumeAt, p.throttled = time.Now().Add(pause), 0
			return resp, nil
		}
		pause = max(pause, minPause)
		p.fetchBytes = max(p.fetchBytes/4, minFetchBytes)
		p.resumeAt, p.throttled = time.Now().Add(pause), p.throttled+pause
	}
}
