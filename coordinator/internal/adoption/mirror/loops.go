package mirror

import (
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	poll = 200 * time.Millisecond // the wait for more changed groups to fill a batch

	firstSweep = 3 * time.Second // delay of the first sweep, so that clients come first after a start
	sweepPause = 30 * time.Second
	sweepRate  = 100 // groups per second in a periodic sweep; an urgent one, like the first, uses the full rate
	sweepCost  = 0.2 // cost of a round that only compares, relative to a write; low because comparisons are batched
)

// runBatch runs one round for each group. A round is one attempt to copy the group's offsets to the broker. The outcome contains
// the batch's cost, which counts against the mirror's rate limit. A round costs 1 for each 100 offsets, and at least 1. If the
// round writes nothing, its cost is multiplied by quietCost.
func (m *Mirror) runBatch(ctx context.Context, groups []string, p purpose, quietCost float64) outcome {
	o := outcome{began: time.Now(), groups: len(groups)}
	for _, r := range m.run(ctx, groups, p, m.own) {
		size := max(float64(len(r.Offsets))/100, 1)
		if !r.hasWritten {
			size *= quietCost
		}
		o.cost += size
		if r.isDone {
			o.done++
		} else if r.hasFailed() && !r.hasWritten {
			o.failed++
		}
		if r.broker != nil {
			o.add(r.broker.strain) // needs no lock, because all requests to the broker have ended
		}
	}
	return o
}

// pauseAfter returns how long the caller must wait before it mirrors the next batch of groups. o is the outcome of the last
// batch.
func (m *Mirror) pauseAfter(o outcome, p purpose) time.Duration {
	pause := time.Until(m.pacer.pay(o, m.config.Load().Rate))
	if p != reset {
		pause = max(pause, min(o.throttle, maxThrottle))
	}
	if o.failed > 0 && o.failed == o.groups && !p.isChange() {
		return max(pause, minBackoff) // all groups of the batch have failed, so the brokers may be down
	}
	return pause
}

// drain takes batches of groups from a list of the queue, and runs a round for each group, until the context ends.
func (m *Mirror) drain(ctx context.Context, l *list, p purpose) {
	for pause := poll; wait.Sleep(ctx, pause) == nil; {
		c := m.config.Load()
		if !m.isOn() {
			m.queue.clear()
			m.missed.Store(time.Now().UnixMilli())
			pause = time.Second
			continue
		}
		size := batchSize(c.Rate)
		groups := m.queue.take(l, size)
		o := m.runBatch(ctx, groups, p, 1)
		pause = m.pauseAfter(o, p)
		if len(groups) < size {
			pause = max(pause, min(poll, c.Interval))
		}
		isFruitless := p.isChange() && o.groups > 0 && o.done == 0 // never true for retries: they may all fail just because clients use their groups directly at the broker
		if !isFruitless && !o.isSlow(c.Rate) {
			m.queue.setOnTime(l, time.Now().Add(pause))
		}
	}
}

// runSweeps runs the sweeps, which compare all groups with their copies at the broker. A sweep runs at startup, after the mirror
// was turned on, and periodically. While the mirror is off, sweeps are rare. They then only expire the records (notes) that the
// mirror keeps about deleted groups.
func (m *Mirror) runSweeps(ctx context.Context) {
	m.mustSweep.Store(true)
	for last, delay := time.Now(), firstSweep; wait.Sleep(ctx, delay) == nil; delay = time.Second {
		isOn, pause := m.isOn(), sweepPause
		if !isOn {
			m.mustSweep.Store(true)
			m.unswept.Store(new(time.Now()))
			pause = min(max(m.store.Retention()/8, sweepPause), 24*time.Hour)
		}
		if isUrgent := isOn && m.mustSweep.Swap(false); isUrgent || m.store.IsActive() && time.Since(last) >= pause {
			if since := m.overflowed.Load(); isUrgent && since != nil {
				m.unswept.CompareAndSwap(nil, since) // the full queue has dropped changes; this comparison of all groups will find them
				m.overflowed.Store(nil)
			}
			if isComplete := m.sweep(ctx, isOn, isUrgent); isUrgent && isComplete {
				m.unswept.Store(nil)
				m.sweepFailed.Store(nil)
			} else if isUrgent {
				if m.isOn() {
					m.sweepFailed.CompareAndSwap(nil, new(time.Now()))
				}
				m.mustSweep.Store(true)
			}
			last = time.Now()
		}
	}
}

// sweep compares each group with its copy at the broker, unless a round for that group is already pending. It returns false if it
// could not finish.
func (m *Mirror) sweep(ctx context.Context, isOn, isUrgent bool) bool {
	for part, err := range m.store.Groups() {
		if err != nil || !m.sweepPart(ctx, part, isOn, isUrgent) {
			return false
		}
	}
	return true
}

func (m *Mirror) sweepPart(ctx context.Context, part []string, isOn, isUrgent bool) bool {
	p := verify
	if !isOn {
		p = expire
	}
	for groups := range slices.Chunk(part, batchSize(m.config.Load().Rate)) {
		if m.isOn() != isOn {
			return false
		}
		pause := m.pauseAfter(m.runBatch(ctx, m.queue.takeQuiet(groups), p, sweepCost), p)
		if !isUrgent {
			pause = max(pause, time.Duration(len(groups))*time.Second/sweepRate)
		}
		if wait.Sleep(ctx, pause) != nil {
			return false
		}
	}
	return true
}
