package txn

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/internal/timerheap"
	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// Check is a request to check whether a transaction has timed out, or whether its transactional id has expired. If a timer fires
// for an id that is not in memory, the timer emits a Check as an effect. The node then sends the Check back as a request. The
// response is a Result.
type Check struct{ TransactionalID string }

// Entity is part of Request.
func (r Check) Entity() (string, bool) { return id(r.TransactionalID) }

// ShareCalendar sets the function that the Machine uses to schedule expiry. The function gets a retention period and the wall
// clock time at which that period ends. It returns how long to wait until the whole period has certainly passed. After a jump of
// the wall clock, the wait can last beyond the given end time. The Machine treats the result as an input, like the current time.
func (m *Machine) ShareCalendar(until func(end time.Time, retention time.Duration) time.Duration) {
	m.until = until
}

// untilExpiry returns how long it takes until an id expires, given the time of its last use.
func (m *Machine) untilExpiry(used time.Time) time.Duration {
	return m.until(used.Add(m.cfg.Expiration), m.cfg.Expiration)
}

// nextSweep returns the timer queue that is due first, and when it is due. There are two queues: one for transaction timeouts,
// and one for the expiry of ids.
func (m *Machine) nextSweep() (at time.Time, s *timerheap.Sweep[*entry], some bool) {
	abort, aborts := m.aborts.Next()
	expire, expires := m.expiry.Next()
	if expires && (!aborts || expire.Before(abort)) {
		return expire, &m.expiry, true
	}
	return abort, &m.aborts, aborts
}

// fire handles the earliest timer in the queue s.
func (m *Machine) fire(s *timerheap.Sweep[*entry], out *output) {
	t := s.First()
	switch {
	case !t.Of.InMemory && s == &m.aborts: // s.Delegate can pause the timer queue and so delay timeouts: use Postpone
		s.Postpone(t, m.now) // the timer fires again later if the id is unreadable
		out.Effect(Check{t.Of.id})
	case !t.Of.InMemory:
		s.Delegate(t, m.now)
		out.Effect(Check{t.Of.id})
	case t == &t.Of.looksAgain:
		m.lookWhileIdle(t.Of, out)
	case s == &m.aborts:
		m.timedOut(t.Of, out)
	default:
		m.expire(t.Of, out)
	}
}

// check handles a Check request, which results from a timer that fired while its transactional id was not in memory. check aborts
// a transaction that has timed out, or expires the id. It does neither if the id was used after the timer was due.
func (m *Machine) check(e *entry, out *output) Response {
	m.expiry.Done()
	switch t := m.hard.Txn(e.id); {
	case t == nil:
	case t.Status == state.Ongoing && !t.Unbounded() && !m.deadline(e, t).After(m.now):
		m.timedOut(e, out)
	case state.Dead.Follows(t.Status):
		m.expire(e, out)
	}
	return Result{none}
}

// expire deletes an id, or sets its timer again if the id has not expired yet. If the producer of a deleted id returns, it gets
// INVALID_PRODUCER_ID_MAPPING.
func (m *Machine) expire(e *entry, out *output) {
	t := m.hard.Txn(e.id)
	if t == nil || !state.Dead.Follows(t.Status) {
		m.expiry.Cancel(&e.expires)
		return
	}
	if left := m.untilExpiry(t.Updated); left > 0 {
		m.expiry.Set(&e.expires, m.now.Add(left))
		return
	}
	m.counts.Expired++
	m.dir.Expired(e)
	m.noteRemoval(e, RuleExpired, t.Producer, state.NoProducer)
	out.Record(state.Record{Kind: state.KindTxn, ID: e.id, Tombstone: true})
}
