package mirror

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	poll = 200 * time.Millisecond // collects a batch

	firstSweep = 3 * time.Second // leaves the start to the clients
	sweepPause = 30 * time.Second
	sweepRate  = 100 // groups per second after the first sweep, which has the whole rate
	sweepCost  = 0.2 // of a comparison, as a part of a write; comparisons are batched
)

// pacer limits the rate of rounds. A caller pays after its batch, when it knows the cost.
type pacer struct {
	mu   sync.Mutex
	next time.Time // when all batches so far are paid
}

// pay returns how long to wait after a batch that began at the given time.
func (p *pacer) pay(began time.Time, cost float64, rate int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(began) {
		p.next = began
	}
	p.next = p.next.Add(time.Duration(cost / float64(max(rate, 1)) * float64(time.Second)))
	return time.Until(p.next)
}

// batchSize keeps a batch below a second of the rate.
func (m *Mirror) batchSize() int { return min(max(m.config.Load().Rate, 1), maxBatch) }

// runBatch runs rounds, and returns the pause until the caller's next batch. The argument quietCost is the cost of a
// round without a write.
func (m *Mirror) runBatch(ctx context.Context, groups []string, p purpose, quietCost float64) time.Duration {
	began, cost, failed := time.Now(), 0.0, 0
	for _, r := range m.run(ctx, groups, p) {
		size := max(float64(len(r.Offsets))/100, 1)
		if !r.hasWritten {
			size *= quietCost
		}
		if cost += size; r.hasFailed() && !r.hasWritten {
			failed++
		}
	}
	pause := m.pacer.pay(began, cost, m.config.Load().Rate)
	if failed > 0 && failed == len(groups) && !p.isChange() {
		return max(pause, minBackoff) // the brokers may be down
	}
	return pause
}

// drain runs the rounds of a list until the context ends.
func (m *Mirror) drain(ctx context.Context, l *list, p purpose) {
	for pause := poll; wait.Sleep(ctx, pause) == nil; {
		c, size := m.config.Load(), m.batchSize()
		if !m.isOn() {
			m.queue.clear()
			m.missed.Store(time.Now().UnixMilli())
			pause = time.Second
			continue
		}
		groups := m.queue.take(l, size)
		if pause = m.runBatch(ctx, groups, p, 1); len(groups) < size {
			pause = max(pause, min(poll, c.Interval))
		}
	}
}

// runSweeps compares all groups after the start, after the mirror was turned on, and periodically. While the mirror is
// off, rare sweeps only expire the notes of deleted groups.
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
			if isComplete := m.sweep(ctx, isOn, isUrgent); isUrgent && isComplete {
				m.unswept.Store(nil)
			} else if isUrgent {
				m.mustSweep.Store(true)
			}
			last = time.Now()
		}
	}
}

// sweep runs a round for each group that does not wait for one. It returns false if it could not finish.
func (m *Mirror) sweep(ctx context.Context, isOn, isUrgent bool) bool {
	all, err := m.store.Groups()
	if err != nil {
		return false
	}
	p := verify
	if !isOn {
		p = expire
	}
	for groups := range slices.Chunk(all, m.batchSize()) {
		if m.isOn() != isOn {
			return false
		}
		pause := m.runBatch(ctx, m.queue.takeQuiet(groups), p, sweepCost)
		if !isUrgent {
			pause = max(pause, time.Duration(len(groups))*time.Second/sweepRate)
		}
		if wait.Sleep(ctx, pause) != nil {
			return false
		}
	}
	return true
}
