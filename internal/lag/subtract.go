package lag

import (
	"bytes"

	"github.com/kcoord/kcoord/internal/lag/diagnosis"
)

// subtraction turns the entries of one group after the other into lags.
type subtraction struct {
	*computation
	group        Group
	firstCommits map[Position]int64
	isLossUnsure bool    // the group's offsets could not be read again
	partitions   varints // of the current topic
}

// subtract replaces the entries of a shard with their lags. The arguments old and oldTopics are from the previous snapshot.
func (c *computation) subtract(s *shard, old shard, oldTopics []string) {
	var (
		work                = subtraction{computation: c}
		g                   = &work.group
		data                varints
		entries             []entry
		hasUnknown, hasLost bool
	)
	for i, p := range s.groups {
		*g = Group{now: c.now, names: c.topics, late: g.late[:0], topics: g.topics[:0]}
		g.activity, entries = c.readEntries(s.data[p.at:], entries)
		for len(old.groups) > 0 && old.groups[0].id < p.id {
			old.groups = old.groups[1:]
		}
		var previous Group
		if len(old.groups) > 0 && old.groups[0].id == p.id {
			previous = old.group(old.groups[0], oldTopics)
		}
		work.firstCommits, work.isLossUnsure = previous.firstCommits(), c.losses[p.id].failure != nil
		for some := range byTopic(entries) {
			work.addTopic(some)
		}
		if g.unknown() > 0 {
			g.addUnknown()
		}
		hasUnknown, hasLost = hasUnknown || g.unknown() > 0 || work.isLossUnsure, hasLost || g.lost+g.maybeLost > 0
		g.follow(&previous)
		s.groups[i].at = len(data)
		g.appendTo(&data)
		data = append(data, g.topics...)
		data.add(end)
	}
	s.data, s.now = bytes.Clone(data), c.now

	c.mu.Lock()
	defer c.mu.Unlock()
	c.HasUnknown, c.HasLost = c.HasUnknown || hasUnknown, c.HasLost || hasLost
}

// addTopic adds the entries of one topic to the group.
func (s *subtraction) addTopic(entries []entry) {
	g, topic := &s.group, entries[0].topic
	var sum Total
	uncommitted := s.filled[topic] // also those without a member, because a stuck consumer may have left
	unknownBefore := g.unknown()
	s.partitions = s.partitions[:0]
	for _, e := range entries {
		l := s.log(topic, e.partition)
		if e.offset == Unsubscribed {
			uncommitted = 0
		} else if e.offset >= 0 && l != nil && l.End > l.Start {
			uncommitted--
		}
		one := s.lagOf(e, l)
		if one.partitions == 0 {
			continue
		}
		sum.Add(one)
		g.Add(one)
		if s.HasPartitions {
			s.partitions.add(e.partition, one.records, one.age)
		}
	}
	g.Uncommitted += uncommitted
	if unknown := g.unknown() - unknownBefore; sum.partitions > 0 || unknown > 0 {
		g.topics.add(topic)
		sum.appendTo(&g.topics)
		g.topics.add(int64(uncommitted), int64(unknown), int64(len(s.partitions)))
		g.topics = append(g.topics, s.partitions...)
	}
}

// lagOf returns the lag of an entry, and counts it in the group if its end or age is unknown. The result has no
// partitions if the number of records is unknown. The log is nil if the partition has no range.
func (s *subtraction) lagOf(e entry, l *log) (one Total) {
	switch {
	case l == nil:
		if s.lacksEnds(e.topic) && e.offset != Unsubscribed {
			s.group.WithoutEnd++
		}
	case e.offset == Unsubscribed:
		one.partitions = 1
	case e.offset >= 0:
		one = s.after(e, l)
		if e.offset > l.End {
			s.group.BeyondEnd++
		} else if one.age == unknownAge && s.HasAges {
			s.group.WithoutAge++
		}
		if one.records > 0 {
			one.recordAge = s.noteWait(e, l, one)
		}
	}
	return one
}

// after returns the records after the offset of an entry.
func (s *subtraction) after(e entry, l *log) Total {
	t := Of(e.offset, l.Range, l.line, s.now)
	if s.isLossUnsure {
		t.lost, t.maybeLost = 0, 0
	}
	return t
}

// noteWait counts a partition with lag in the group, and returns its value for Total.recordAge.
func (s *subtraction) noteWait(e entry, l *log, one Total) (recordAge int64) {
	g, w := &s.group, l.waitAt(e.offset, one.age, s.now)
	isLate := w.likely >= diagnosis.Late.Milliseconds()
	mayBeMarker := one.records == 1 && one.recordAge == 0
	switch {
	case !s.HasAges:
	case one.age == unknownAge && (!w.isBounded && !isLate || mayBeMarker && isLate):
		g.withoutWait++
	case one.age > 0 && mayBeMarker && isLate:
		g.unreadable++
	}
	if mayBeMarker {
		return 0
	}
	g.waited = max(g.waited, w.seen)
	if isLate {
		g.arriving += l.arrivals.perMinute(s.now)
	}
	if !s.HasAges { // without reads, aborted records would make the group look stuck
		return 0
	}
	waiting := slowest{e.topic, e.partition, e.offset, one.records, max(w.likely, 1), e.committed}
	if first, isKnown := s.firstCommits[waiting.position(s.topics)]; isKnown {
		waiting.committed = min(e.committed, first)
	}
	g.consider(waiting)
	return waiting.age
}
