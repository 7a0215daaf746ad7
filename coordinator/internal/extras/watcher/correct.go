package watcher

import (
	"cmp"
	"context"
	"slices"

	"github.com/kcoord/kcoord/internal/model/history"
)

// correct updates the watcher's copy of a group to match the answer of the group's coordinator. It records the differences as
// events.
//
// REQUIRES: mu held.
func (s *session) correct(ctx context.Context, c *comparison) {
	s.now = now()
	st := s.begin(c.id, s.find(c.id), s.partitionOf(c.id).number, s.now)
	g := st.g
	if g == nil {
		return
	}
	since := cmp.Or(c.heldAt(g), st.previous)
	wasPolled := !s.polledAt.IsZero() && !since.time().After(s.polledAt) // the polls have already recorded the changes of that period
	st.isQuiet = st.isQuiet || wasPolled || len(c.differences) == 0
	st.mayLackPast = true // an offset that is new to the watcher may be older than the start of the log

	goesBack := s.addDifferences(ctx, &st, c)
	if c.membersDiffer {
		st.setDescription(c.asPolled(c.id), c.presence.Exists())
		if !c.presence.Exists() {
			g.pending = nil
		}
	}
	if goesBack {
		st.resetToEntries()
	}
	st.apply()
	for i := range st.events {
		e := &st.events[i]
		e.Since, e.note = since.time(), nil
		if e.IsCommit {
			e.Source = sourcePoll
		} else {
			e.Detail = history.NotInLog.Phrase()
		}
	}
	s.finish(&st)
	s.out.save(g)
	if len(c.differences) > 0 {
		s.noteDisagreement(c, g)
		g.quietUntil = max(g.quietUntil, c.askedAt) // if the log shows these changes later, they must not get a second event
	}
	g.askedAt = c.askedAt
}

// heldAt returns the latest time at which the watcher's copy is known to have been right about all offsets that now differ from
// the coordinator's. It returns 0 if there is no such time. The real changes may have happened at any time since, so the events
// that correct the copy begin at that time.
func (c *comparison) heldAt(g *group) (at millis) {
	for _, d := range c.differences {
		if held := max(d.copied.committed, g.askedAt); d.copied.hasOffset() && held > 0 {
			at = min(cmp.Or(at, held), held)
		}
	}
	return min(at, c.takenAt) // a client can choose the time of its commit, so it may be in the future
}

// addDifferences adds the differences that c has found to st, an update of the watcher's copy of the group. It adds the
// coordinator's offsets, and deletes the offsets that the coordinator does not have.
//
// REQUIRES: mu held.
func (s *session) addDifferences(ctx context.Context, st *step, c *comparison) (goesBack bool) {
	for _, d := range c.differences {
		if e := d.actual; e.hasOffset() {
			e.topic = s.decoder.intern([]byte(e.topic))
			if d.copied.hasOffset() {
				e.committed = st.at
			}
			st.entries, goesBack = append(st.entries, e), goesBack || e.offset.offset < d.copied.offset.offset
		}
	}
	s.identifyTopics(ctx, st, c.askedAt.time())
	for _, d := range c.differences {
		if !d.actual.hasOffset() {
			st.remove(d.copied.topic, d.copied.partition)
		}
	}
	return goesBack
}

// resetToEntries applies the offsets in s.entries that replace an existing offset, and removes them from that list. It emits one
// Reset event for all of them, instead of treating them as a client's commit.
func (s *step) resetToEntries() {
	var changes []history.Change
	s.entries = slices.DeleteFunc(s.entries, func(e entry) bool {
		t, o := s.g.find(e.topic, e.partition)
		if o == nil {
			return false
		}
		changes = append(changes, history.Change{Topic: t.name, Partition: o.partition, Before: o.position(t.id), After: e.position(cmp.Or(e.topicID, t.id))})
		*o = e.offset
		return true
	})
	for _, c := range changes {
		t, _ := s.g.find(c.Topic, c.Partition)
		t.id = c.After.TopicID
	}
	s.g.isStale = true
	s.emit(history.Event{Kind: history.Reset, Changes: changes})
}

// loseAll deletes the watcher's copies of all groups, because __consumer_offsets was deleted at the brokers. This cannot be left
// to a later comparison with the coordinator. Consumers may have committed again by then, and the comparison would not notice
// that their offsets were lost.
//
// REQUIRES: mu held.
func (s *session) loseAll() {
	s.now = now()
	for _, shard := range s.groups {
		for id, g := range shard {
			if len(g.topics) == 0 {
				continue
			}
			st := s.begin(id, g, g.partition, s.now)
			if st.g == nil {
				continue
			}
			for _, c := range slices.Backward(g.appendPositions(nil)) {
				st.remove(c.Topic, c.Partition)
			}
			g.membership, g.pending = membership{}, nil
			st.apply()
			for i := range st.events {
				e := &st.events[i]
				e.Since, e.Detail, e.idleSince, e.note = max(st.previous, g.askedAt).time(), history.LogDeleted.Phrase(), 0, nil
			}
			s.finish(&st)
		}
	}
}
