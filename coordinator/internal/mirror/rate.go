package mirror

import (
	"math"
	"sync"
	"time"
)

const (
	targetWait   = 20 * time.Second       // of a group in its list, if the rate may rise
	slowResponse = 500 * time.Millisecond // a slower response of the broker halves a raised rate
	recovery     = 5 * time.Second        // a halved rate doubles in this time
	maxHalvings  = 5

	maxThrottle = slowBatch // limits the pause, which also delays the groups of other brokers

	normalBatch = 50  // groups in one OffsetFetch
	maxBatch    = 500 // at a raised rate
)

// pacer limits the rate of rounds. A caller pays after its batch, when it knows the cost.
type pacer struct {
	mu   sync.Mutex
	next time.Time // when all batches so far are paid
}

// pay returns when the caller's next batch may begin. If that would be after a deadline, the batch is free, and pay
// returns the deadline. A zero deadline is none.
func (p *pacer) pay(o outcome, rate int, deadline time.Time) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(o.began) {
		p.next = o.began
	}
	paid := p.next.Add(seconds(o.cost / float64(max(rate, 1))))
	if !deadline.IsZero() && deadline.Before(paid) {
		return deadline
	}
	p.next = paid
	return paid
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// outcome describes a finished batch.
type outcome struct {
	strain
	began                time.Time
	cost                 float64 // in the unit of Config.Rate
	groups, done, failed int
}

// demand is the rate that one list needs. Only the list's loop uses it.
//
// The need never falls before the list has no more due groups. So each group gets its round within targetWait, unless
// the brokers are strained.
type demand struct {
	need     float64 // groups per second
	halvings float64 // of the need, because of strain
	updated  time.Time
}

func (d *demand) rate() float64 { return d.need / math.Exp2(d.halvings) }

// update takes note of a batch and of the groups that still wait. It returns when the next batch must begin, or zero.
func (d *demand) update(o outcome, waiting int) (deadline time.Time) {
	now := time.Now()
	if o.throttle > 0 || o.latency > slowResponse || 2*o.failed > o.groups {
		d.halvings = min(d.halvings+1, maxHalvings)
	} else {
		d.halvings = max(d.halvings-now.Sub(d.updated).Seconds()/recovery.Seconds(), 0)
	}
	d.updated = now
	if o.done == 0 { // more speed does not help groups that fail or are bypassed
		d.need = 0
		return time.Time{}
	}
	d.need = max(d.need, float64(o.groups+waiting)/targetWait.Seconds())
	return o.began.Add(seconds(float64(o.groups) / d.rate()))
}

// batchSize keeps a batch below a second of the configured rate, or below a tenth of a second of a raised one.
func batchSize(configured int, raised float64) int {
	return max(min(configured, normalBatch), min(int(raised/10), maxBatch), 1)
}

// requestsInFlight returns the limit for a batch at one broker. Only commands and a raised rate get many connections.
func requestsInFlight(groups int, p purpose) int {
	const fewest, groupsPerConnection = 8, 8
	if p == command {
		return groups
	}
	return max(groups/groupsPerConnection, fewest)
}
