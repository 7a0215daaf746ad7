package mirror

import (
	"sync"
	"time"
)

const (
	maxThrottle = slowBatch // limits the pause, which also delays the groups of other brokers

	maxBatch = 50 // groups in one OffsetFetch
)

// pacer limits the rate of rounds. A caller pays after its batch, when it knows the cost.
type pacer struct {
	mu   sync.Mutex
	next time.Time // when all batches so far are paid
	// limited is the end of the latest pause that only the rate has caused.
	limited time.Time
}

// pay returns when the caller's next batch may begin.
func (p *pacer) pay(o outcome, rate int) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(o.began) {
		p.next = o.began
	}
	p.next = p.next.Add(time.Duration(o.cost / float64(max(rate, 1)) * float64(time.Second)))
	if o.done > 0 && time.Until(p.next) > o.throttle {
		p.limited = p.next
	}
	return p.next
}

// sinceLimited returns for how long the mirror has stayed below its rate.
func (p *pacer) sinceLimited() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(time.Since(p.limited), 0)
}

// outcome describes a finished batch.
type outcome struct {
	strain
	began                time.Time
	cost                 float64 // in the unit of Config.Rate
	groups, done, failed int
}

// batchSize keeps a batch below a second of the rate.
func batchSize(rate int) int { return max(min(rate, maxBatch), 1) }

// requestsInFlight returns the limit for a batch at one broker. Only commands get many connections.
func requestsInFlight(groups int, p purpose) int {
	const usual = 8
	if p == command {
		return groups
	}
	return usual
}
