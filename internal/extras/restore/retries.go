package restore

import (
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// After a timeout, librdkafka can send an old commit after a newer one. The offset then goes back a little, and the consumer's next
// commit makes up for that.

// retryGrace is how long a consumer has to return to its previous offset, after a commit has moved the offset back a little. If
// it does not return in time, that commit counts as a rewind. Consumers commit every five seconds by default.
const retryGrace = 8 * time.Second

// IsUndecided reports whether a judged event may be the late retry of an old commit. Such an event is only a Suspicion now, but
// it can become a Fact without any new event, once retryGrace has passed.
func IsUndecided(e history.Event) bool {
	return e.Standing == history.Suspicion && e.Verdict == history.MayBeRetry
}

// findRetries finds the changes that move an offset back and may be late retries of old commits. It sets their fields mayBeRetry,
// isOneStep and isMadeUp.
func (t track) findRetries() {
	const mostRetries = 16 // the most commits to search for a return to the previous offset
	for i, m := range t {
		if !m.isBack() || m.After.Offset <= 0 {
			continue
		}
		repeatsPrevious := i > 0 && t[i-1].leadsTo(m) && t[i-1].Before.Offset == m.After.Offset
		m.isOneStep = repeatsPrevious || m.step()/2 < m.usual
		m.mayBeRetry = m.isOneStep || m.step()/history.JumpFactor < m.usual
		for _, later := range t[i:min(i+mostRetries, len(t))] {
			if !later.event.IsCommit {
				break
			}
			m.isMadeUp = m.isMadeUp || later.next.Offset >= m.Before.Offset
		}
	}
}

// excuseRetry handles a consumer's commit that moves offsets back, but looks like the late retry of an old commit. It lowers the
// commit's Standing to Ordinary or Suspicion if the consumer has returned to its previous offsets, or if retryGrace has not
// passed yet.
func (v review) excuseRetry(e history.Event, now time.Time) history.Event {
	switch {
	case !v.any((*move).isBack), v.any(func(m *move) bool { return m.isBack() && !m.mayBeRetry }):
	case !v.any(func(m *move) bool { return m.isBack() && !m.isMadeUp }):
		e.Standing, e.Verdict = history.Ordinary, history.MadeUp
		if v.any(func(m *move) bool { return m.isBack() && !m.isOneStep }) {
			e.Standing = history.Suspicion
		}
	case now.Sub(e.At) < retryGrace:
		e.Standing, e.Verdict = history.Suspicion, history.MayBeRetry
	}
	return e
}
