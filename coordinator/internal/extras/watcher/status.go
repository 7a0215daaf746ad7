package watcher

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"
)

// maxAge is the age at which the watcher's offsets become stale.
const maxAge = 30 * time.Second

// Status describes a watcher.
type Status struct {
	IsOn bool
	// Sampled says why the watcher polls the groups instead of reading __consumer_offsets. It is nil if the watcher reads that
	// topic, or if the brokers have no groups.
	Sampled error
	// Problem says why some groups are unknown or out of date, or is nil.
	Problem error
	// CurrentAt is the time up to which all changes were read. It is zero until the first read has ended.
	CurrentAt  time.Time
	Unreadable int64 // records that were skipped
}

// Status returns the state of the watcher. It does not wait for the brokers.
func (w *Watcher) Status() Status {
	if w == nil {
		return Status{}
	}
	w.mu.RLock()
	defer w.mu.RUnlock()
	s := w.session
	if s == nil {
		return Status{IsOn: true, Problem: w.problem}
	}
	status := Status{IsOn: true, Problem: s.problemOf(s.partitions), CurrentAt: s.currentAt(), Unreadable: s.decoder.unreadable}
	if !errors.Is(s.reason, errNoRecords) || s.countGroups(1) > 0 {
		status.Sampled = s.reason
	}
	return status
}

// Groups counts the broker's groups.
func (w *Watcher) Groups() int {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if w.session == nil {
		return 0
	}
	return w.session.countGroups(math.MaxInt)
}

func (s *session) countGroups(most int) (n int) {
	for _, shard := range s.groups {
		for _, g := range shard {
			if n == most {
				return n
			} else if g.isListed() {
				n++
			}
		}
	}
	return n
}

// currentAt returns the value of Status.CurrentAt.
func (s *session) currentAt() time.Time {
	if len(s.partitions) == 0 {
		return s.polledAt
	}
	at := s.partitions[0].currentAt
	for _, p := range s.partitions {
		if p.currentAt.Before(at) {
			at = p.currentAt
		}
	}
	return at
}

// readPart returns how much of the first read is done, between 0 and 0.99.
func (s *session) readPart() float64 {
	var done, all int64
	for _, p := range s.partitions {
		done, all = done+max(p.Offset-p.from, 0), all+max(p.end-p.from, 0)
	}
	return min(float64(done)/float64(max(all, 1)), 0.99)
}

func (p *partition) isCurrent() bool {
	return !p.currentAt.IsZero() && time.Since(p.currentAt) < maxAge
}

// problemOf says why the groups in some partitions may be unknown or out of date.
//
// REQUIRES: mu held.
func (s *session) problemOf(partitions []*partition) error {
	var failure error
	isBehind := false
	for _, p := range partitions {
		if !p.isCurrent() {
			failure, isBehind = cmp.Or(failure, p.err, s.failure), true
		}
	}
	lacksPoll := len(s.partitions) == 0 && (s.failure != nil || s.polledAt.IsZero())
	switch {
	case s.isBlocked:
		return errDiskFull
	case !s.isDecided || lacksPoll:
		if s.failure == nil {
			return errStarting
		}
		return fmt.Errorf("kcoord cannot watch the broker's groups: %w", s.failure)
	case failure != nil:
		return fmt.Errorf("kcoord cannot watch some groups of the broker: %w", failure)
	case isBehind && !s.wasCurrent:
		return fmt.Errorf("kcoord is reading __consumer_offsets: %.0f %% are done", 100*s.readPart())
	case isBehind:
		return fmt.Errorf("kcoord is %s behind in __consumer_offsets", time.Since(s.currentAt()).Round(time.Second))
	case s.decoder.unreadable > 0 && s.currentAt().Sub(s.decoder.problemAt) < time.Hour:
		return fmt.Errorf("kcoord has skipped records of __consumer_offsets that it cannot read: %w", s.decoder.problem)
	}
	return nil
}
