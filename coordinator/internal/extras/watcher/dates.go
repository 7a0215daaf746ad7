package watcher

import (
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// The watcher keeps the dates of a group from going back, and ignores records from before certain dates. So one wrong date in the
// future could block later changes forever. The functions in this file prevent that.

const (
	// maxSkew is how far a date may be in the future and still count as correct.
	maxSkew = time.Minute
	// maxLead is how far the times of a group may stay ahead of the clock, which then catches up with them.
	maxLead = 12 * time.Hour
	// shortError is how long after the clock has jumped back the watcher allows that the jump itself was wrong.
	shortError = time.Hour
)

// isFuture reports whether a date is more than maxSkew later than both kcoord's clock and at, the time of a change.
func (s *session) isFuture(date, at millis) bool { return date > max(s.now, at).add(maxSkew) }

// notInFuture caps the time of a change at the latest possible value of the current date. It does not simply use the clock, which
// may just have jumped back. If a change were dated too early, a restore to a time before the change would include it.
func (s *session) notInFuture(at millis) millis {
	if at <= s.now {
		return at
	}
	return min(at, millis(s.o.History.LatestDate(shortError).UnixMilli()))
}

// dateOf returns the time of a record. A record that has just arrived cannot have expired, so dateOf replaces an expired date
// with the present. No earlier read or poll can have seen such a record either. So if s.progress claims to have read past the
// record's time, dateOf moves the progress back.
//
// REQUIRES: mu held.
func (s *session) dateOf(p *partition, at millis) millis {
	if p.gap != nil || !s.hasCaughtUp || s.receivedAt.Sub(p.currentAt) >= recent {
		return at
	}
	if s.now.since(at) > maxSkew && at.time().Before(s.o.History.Expiry()) {
		at = s.now
	}
	for _, until := range [...]*millis{&s.progress.readUntil, &s.progress.polledUntil} {
		if s.isFuture(*until, at) {
			*until, s.out.hasProgress = at.add(-recent), true
		}
	}
	return at
}

// leaveFuture moves a group's dates back to the present if they are in the future. It runs before a change with the time at. The
// group's next events will be dated before its earlier ones, so it writes a history.Gap that says so.
//
// REQUIRES: mu held.
func (s *session) leaveFuture(g *group, at millis) {
	if s.isFuture(g.quietUntil, at) {
		g.quietUntil = 0
	}
	date := g.latest.add(-maxLead)
	if !s.isFuture(date, at) || date.time().Before(s.o.History.LatestDate(shortError)) {
		return
	}
	g.latest = min(at, s.now) - 1
	g.sampled, g.isDirty = g.latest, true
	st := step{g: g, at: g.latest, isQuiet: !s.o.History.Settings().Enabled}
	st.emit(history.Event{Kind: history.Gap, Detail: history.ClockWentBack.Phrase()})
	s.out.add(st.events)
}

// forgetAnswersAfterJump drops the times of the brokers' answers if the clock has gone back. They would look fresh for too long.
func (s *session) forgetAnswersAfterJump() {
	previous := s.tickedAt
	s.tickedAt = now()
	if previous.since(s.tickedAt) < time.Second {
		return
	}
	s.locked(func() {
		s.topicIDs = nil
		for _, shard := range s.groups {
			for _, g := range shard {
				g.askedAt, g.refusedAt = 0, 0
				g.identifiedAt, g.givenBackAt = min(g.identifiedAt, s.tickedAt), min(g.givenBackAt, s.tickedAt)
			}
		}
	})
}
