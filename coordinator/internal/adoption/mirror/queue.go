package mirror

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"
)

const (
	maxEntries    = 200_000 // about 35 MB; if the queue is full, a sweep over all groups finds the dropped changes
	maxWithUrgent = 220_000 // only urgent changes may exceed maxEntries
	minBackoff    = time.Second
	maxBackoff    = 10 * time.Second

	maxDeniedBackoff = 30 * time.Second // rights rarely change, and the broker logs each denial
)

// entry is a group whose offsets need to be copied to the broker. While no attempt is running, the entry is in one of the queue's
// lists.
type entry struct {
	group    string
	since    time.Time // the time of the oldest change that may be missing at the broker
	again    time.Time // the time of the group's first change since the latest attempt began, or zero
	isUrgent bool      // an urgent change has arrived since the latest attempt began
	hasReset bool      // an earlier change was urgent, such as a reset, and the mirror has not committed at the broker since
	due      time.Time
	backoff  time.Duration
	failedAt time.Time // when the first of the consecutive failed attempts ended; valid only if backoff is set
	err      error     // the error of the latest attempt; other errors do not replace ErrBypassed until an attempt succeeds
	list     *list     // the list that holds the entry; nil during a round
}

// list contains entries in the order of their arrival. Removal is lazy: a removed entry stays in the slice, but entry.list no
// longer points to this list.
type list struct {
	entries []*entry
	onTime  time.Time // when the list's next batch is due; only a healthy batch advances it, and any time past it is reported in Stats.Stalled
}

// queue holds the groups whose offsets wait to be copied to the broker. It ensures that each group has only one attempt, called a
// round, at a time.
type queue struct {
	mu                     sync.Mutex
	entries                map[string]*entry
	changed, urgent        list
	retries, urgentRetries list
	running                map[string]chan struct{} // by group; closed at the end of the round
}

func (l *list) push(e *entry, due time.Time) {
	e.due, e.list = due, l
	l.entries = append(l.entries, e)
}

// add queues a group whose offsets have changed. It returns false if the queue is full.
func (q *queue) add(group string, isUrgent bool, interval time.Duration) bool {
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.entries[group]
	if e == nil {
		if q.isFull(isUrgent) {
			return false
		}
		e = &entry{group: group, since: now}
		q.entries[group] = e
		q.changed.push(e, now.Add(interval))
	}
	if e.again.IsZero() {
		e.again = now
	}
	if e.isUrgent = e.isUrgent || isUrgent; e.isUrgent && e.list == &q.changed {
		q.urgent.push(e, now)
	} else if e.isUrgent && e.list == &q.retries {
		q.urgentRetries.push(e, e.due)
	}
	return true
}

// isFull reports whether the queue refuses another group.
//
// REQUIRES: mu held.
func (q *queue) isFull(isUrgent bool) bool {
	if isUrgent {
		return len(q.entries) >= maxWithUrgent
	}
	return len(q.entries) >= maxEntries
}

// begin marks a group as being mirrored. It returns false if the group is being mirrored already.
//
// REQUIRES: mu held.
func (q *queue) begin(group string) bool {
	if q.running[group] != nil {
		return false
	}
	q.running[group] = make(chan struct{})
	if e := q.entries[group]; e != nil {
		e.hasReset = e.hasReset || e.isUrgent
		e.again, e.isUrgent, e.list = time.Time{}, false, nil
	}
	return true
}

func (q *queue) hasReset(group string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.entries[group]
	return e != nil && e.hasReset
}

// latestError returns the error of a group's latest round.
func (q *queue) latestError(group string) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e := q.entries[group]; e != nil {
		return e.err
	}
	return nil
}

// take removes the first groups that are due from a list, up to the given number. It marks them as being mirrored, and returns
// them.
func (q *queue) take(l *list, most int) (groups []string) {
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	all, seen, kept := l.entries, 0, 0
	for ; seen < len(all) && len(groups) < most; seen++ {
		switch e := all[seen]; {
		case e.list != l:
		case !e.due.After(now) && q.begin(e.group):
			groups = append(groups, e.group)
		default:
			all[kept] = e
			kept++
		}
	}
	// Shift the kept entries instead of the rest of the list, which may be long.
	copy(all[seen-kept:], all[:kept])
	clear(all[:seen-kept])
	l.entries = all[seen-kept:]
	return groups
}

// takeQuiet returns those of the groups that are neither queued nor being mirrored, and marks them as being mirrored.
func (q *queue) takeQuiet(groups []string) (quiet []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, group := range groups {
		if q.entries[group] == nil && q.begin(group) {
			quiet = append(quiet, group)
		}
	}
	return quiet
}

// await waits until a group's running round has ended, if it has one, and then starts the next.
func (q *queue) await(ctx context.Context, group string) error {
	for {
		q.mu.Lock()
		done := q.running[group]
		began := q.begin(group)
		q.mu.Unlock()
		if began {
			return nil
		}
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// end finishes an attempt to mirror a group (a round). It returns the error of the group's previous attempt.
func (q *queue) end(r *round, interval time.Duration) (previous error) {
	group, isDone, err, now := r.id, r.isDone, r.err, time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	close(q.running[group])
	delete(q.running, group)
	e := q.entries[group]
	if e == nil {
		if isDone || q.isFull(r.hasReset) {
			return err
		}
		e = &entry{group: group, since: *cmp.Or(r.m.unswept.Load(), &now)}
		q.entries[group] = e
	}
	previous, e.hasReset = e.err, r.hasReset && !isDone
	switch {
	case errors.Is(err, context.Canceled): // an interrupted command says nothing about the broker
	case errors.Is(err, ErrBypassed) || !errors.Is(previous, ErrBypassed) || isDone:
		e.err = err // the condition keeps an unrelated failure from replacing ErrBypassed
	}
	switch {
	case !isDone:
		if e.backoff == 0 {
			e.failedAt = now
		}
		e.backoff = backoffAfter(r, e.backoff)
		retries := &q.retries
		if e.isUrgent || e.hasReset {
			retries = &q.urgentRetries
		}
		retries.push(e, now.Add(e.backoff))
	case e.again.IsZero():
		delete(q.entries, group)
	case e.list == nil:
		e.since, e.backoff = e.again, 0
		if e.isUrgent {
			q.urgent.push(e, now)
		} else {
			q.changed.push(e, e.again.Add(interval))
		}
	}
	return previous
}

// backoffAfter returns the pause before a failed attempt to mirror a group is repeated. The pause stays short if the attempt has
// written some offsets. So a partial failure, such as one denied topic, does not delay the other offsets of a busy group.
func backoffAfter(r *round, previous time.Duration) time.Duration {
	limit := maxBackoff
	switch {
	case r.hasWritten, r.isReadingLog():
		limit = minBackoff
	case isDenied(r.err):
		limit = maxDeniedBackoff
	}
	return min(max(2*previous, minBackoff), limit)
}

// clear forgets all groups that wait.
func (q *queue) clear() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.entries = map[string]*entry{}
	for _, l := range q.lists() {
		*l = list{onTime: time.Now()}
	}
}

func (q *queue) lists() []*list { return []*list{&q.changed, &q.urgent, &q.retries, &q.urgentRetries} }

func (q *queue) setOnTime(l *list, until time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	l.onTime = until
}

// failingFor returns for how long the attempts to mirror a group have kept failing.
func (q *queue) failingFor(group string) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.entries[group].failingFor(time.Now())
}

// failingFor returns how long the attempts to mirror the entry's group have kept failing. It returns 0 if the retry is long
// overdue, because the cause may have ended. The entry may be nil.
func (e *entry) failingFor(now time.Time) time.Duration {
	if e == nil || e.backoff == 0 || now.Sub(e.due) > maxDeniedBackoff {
		return 0
	}
	return now.Sub(e.failedAt)
}

func (q *queue) status(group string) Status {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.entries[group]
	if e == nil {
		return Status{}
	}
	s := Status{Age: time.Since(e.since)}
	if e.err != nil {
		s.Problem = e.err.Error()
	}
	if b, ok := errors.AsType[*bypass](e.err); ok {
		s.Bypass = b.kind
	}
	return s
}

// stats returns the statistics of the queue. It releases the lock now and then, because the commits of all shards need the lock.
// So it may miss groups that are added or removed meanwhile.
func (q *queue) stats() (s Stats) {
	const entriesPerLock = 1000
	now, seen := time.Now(), 0
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range q.entries {
		if errors.Is(e.err, ErrBypassed) {
			s.Bypassed++
		} else {
			s.Age = max(s.Age, now.Sub(e.since))
			s.Stalled = max(s.Stalled, e.failingFor(now))
		}
		if seen++; seen%entriesPerLock == 0 {
			q.mu.Unlock()
			q.mu.Lock() // Go's mutex passes the lock to an offset commit that has waited for over a millisecond
		}
	}
	s.Backlog = max(len(q.entries)-s.Bypassed, 0)
	for _, l := range q.lists() {
		s.Stalled = max(s.Stalled, now.Sub(l.onTime))
	}
	return s
}
