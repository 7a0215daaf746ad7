package mirror

import (
	"sync"
	"time"
)

const (
	maxThrottle = slowBatch // caps the pause that a throttling broker asks for, because the pause also delays other brokers' groups

	normalBatch = 50  // groups in one OffsetFetch
	maxBatch    = 500 // groups in one OffsetFetch if the configured rate is high
)

// pacer limits the rate at which the mirror copies groups to the brokers. A caller copies a batch of groups first, and is charged
// afterwards, when the cost is known.
type pacer struct {
	mu   sync.Mutex
	next time.Time // the earliest time at which the rate allows another batch
}

// pay charges a finished batch against the rate, and returns the time at which the caller's next batch may begin.
func (p *pacer) pay(o outcome, rate int) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(o.began) {
		p.next = o.began
	}
	p.next = p.next.Add(o.timeAt(rate))
	return p.next
}

// outcome describes a finished batch.
type outcome struct {
	strain
	began                time.Time
	cost                 float64 // in the unit of Config.Rate
	groups, done, failed int
}

// timeAt returns how long the batch should take at the given rate: its cost divided by the rate.
func (o outcome) timeAt(rate int) time.Duration {
	return time.Duration(o.cost / float64(max(rate, 1)) * float64(time.Second))
}

// isSlow reports whether a batch that has just ended took longer than slowBatch, and also longer than the rate allows for it.
func (o outcome) isSlow(rate int) bool {
	return time.Since(o.began)+o.throttle >= max(slowBatch, o.timeAt(rate))
}

// batchSize returns the number of groups in a batch: fewer at a very low rate, and more at a high one.
func batchSize(rate int) int { return max(min(rate, normalBatch), min(rate/10, maxBatch), 1) }

// requestsInFlight returns how many requests a batch may have in flight at one broker. The number is high only if the batch runs
// for a command, or if a high rate makes the batch large.
func requestsInFlight(groups int, p purpose) int {
	const fewest, groupsPerConnection = 8, 8
	if p == command {
		return groups
	}
	return max(groups/groupsPerConnection, fewest)
}
