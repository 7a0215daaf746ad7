package watcher

import (
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// The watcher never dates a group's event before the previous one, and it ignores records that are older than certain stored
// dates. So a single wrong date in the future could block later changes forever. The functions in this file prevent that.

const (
	// maxSkew is how far a date may be in the future and still count as correct.
	maxSkew = time.Minute
	// maxLead is how far a group's latest date may be ahead of the clock without being corrected. Within this limit, the watcher
	// lets the clock catch up.
	maxLead = 12 * time.Hour
	// shortError is how long the watcher doubts a backward jump of the clock. During this time, it assumes that the date before
	// the jump may have been the correct one.
	shortError = time.Hour
)

// isFuture reports whether a date is more than maxSkew later than both kcoord's clock and at, the time of a change.
func (s *session) isFuture(date, at millis) bool { return date > max(s.now, at).add(maxSkew) }

// notInFuture caps the time of a change at an upper bound for the true current time. That bound may be later than the clock
// shows, because the clock may just have jumped back. A change must not be dated too early, or a restore to a time before the
// change would include it.
func (s *session) notInFuture(at millis) millis {
	if at <= s.now {
		return at
	}
	return min(at, millis(s.o.History.LatestDate(shortError).UnixMilli()))
}

// dateOf returns the time to use for a record whose timestamp is at. If the record has just arrived, its timestamp may reveal two
// errors. A timestamp that is already past the history's retention time must be wrong, so dateOf returns the present instead. And
// if s.progress claims that the watcher has already read past the timestamp, dateOf moves the progress back.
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

// leaveFuture moves a group's dates back to the present if they are in the future. Call it before applying a change with the time
// at. The group's next events will then have earlier dates than its previous ones, so leaveFuture records a history.Gap that
// explains this.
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

// forgetAnswersAfterJump forgets when the brokers last answered, if the clock has gone back. Otherwise their answers would look
// fresh for too long.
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
